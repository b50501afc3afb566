"""Read the levels of Kueue's Topology, and what a job asks of them in Kueue's pod annotations."""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from itertools import pairwise
from pathlib import Path
from typing import Any

from pydantic import Field

from ksched.common.documents import each_document, validated
from ksched.errors import InputError, nearest
from ksched.objects.kueue_labels import (
    PREFERRED_TOPOLOGY,
    REQUIRED_TOPOLOGY,
    SLICE_LAYERS,
    SLICE_LEVEL,
    SLICE_SIZE,
    UNCONSTRAINED_TOPOLOGY,
)
from ksched.objects.manifests import each_object
from ksched.objects.node_labels import topology_label
from ksched.objects.unmodelled import KUEUE_GROUP, group_of
from ksched.objects.wellknown import HOSTNAME_LABEL
from ksched_plugins.plugin_args import PluginArgs
from ksched_plugins.topology.domains import Constraint

MAX_LEVELS = 16


class _Level(PluginArgs):
    node_label: str = Field(min_length=1)


class _TopologySpec(PluginArgs):
    levels: tuple[_Level, ...] = Field(min_length=1, max_length=MAX_LEVELS)


def check_levels(levels: Sequence[str]) -> None:
    """Raise ValueError unless the levels are distinct and a host level is the last."""
    labels = [topology_label(level, ()) for level in levels]
    if len(set(labels)) < len(labels):
        raise ValueError("a topology level is named twice")
    if HOSTNAME_LABEL in labels[:-1]:
        raise ValueError("the host can only be the last topology level: write the levels from the largest domain down")


def read_levels(file: str, name: str | None) -> tuple[str, ...]:
    """Return the node labels of the Topology called ``name`` in a file of manifests, or of its only one.

    Raises:
        InputError: There is no such Topology, there are several, or it is malformed.
    """
    found = {}
    for document in each_document(Path(file), "manifest", file, without=frozenset()):
        for data, path in each_object(document):
            if isinstance(data, Mapping) and (group_of(data.get("apiVersion")), data.get("kind")) == (
                KUEUE_GROUP,
                "Topology",
            ):
                part = document.part(data.get("spec") or {}, (*path, "spec"), "Topology")
                levels = tuple(level.node_label for level in validated(_TopologySpec, part, strict=True).levels)
                try:
                    check_levels(levels)
                except ValueError as error:
                    raise InputError(str(error), where=document.place(path)) from None
                metadata = data.get("metadata")
                found[str(metadata.get("name")) if isinstance(metadata, Mapping) else ""] = levels
    if name in found or (name is None and len(set(found.values())) == 1):
        return found[name or next(iter(found))]
    if not found:
        raise InputError(f"there is no Topology of {KUEUE_GROUP}", where=file, hint="add one, or give 'levels'")
    problem = "there are several Topologies" if name is None else f"there is no Topology {name!r}"
    raise InputError(problem, where=file, hint=f"set the argument 'topology' to one of {', '.join(found)}")


def constraint_of(asked: Mapping[str, str], levels: Sequence[str]) -> Constraint:
    """Parse a job's values of ``TOPOLOGY_KEYS``; without any, it is unconstrained.

    Raises:
        ValueError: Kueue would refuse them, or they name an unknown level.
    """
    labels = [topology_label(level, ()) for level in levels]

    def number(level: object) -> int:
        if (label := topology_label(str(level), ())) not in labels:
            guess = nearest(str(level), levels)
            hint = f"did you mean {guess!r}?" if guess else f"the levels are {', '.join(levels)}"
            raise ValueError(f"{level!r} is not a topology level; {hint}")
        return labels.index(label)

    if sum(key in asked for key in (REQUIRED_TOPOLOGY, PREFERRED_TOPOLOGY, UNCONSTRAINED_TOPOLOGY)) > 1:
        raise ValueError("it has more than one of the required, preferred and unconstrained topology annotations")
    slices = tuple((number(level), size) for level, size in _slices(asked))
    if REQUIRED_TOPOLOGY in asked:
        constraint = Constraint(number(asked[REQUIRED_TOPOLOGY]), "required", slices)
    elif PREFERRED_TOPOLOGY in asked:
        constraint = Constraint(number(asked[PREFERRED_TOPOLOGY]), "preferred", slices)
    else:
        constraint = Constraint(0 if slices else len(levels) - 1, "unconstrained", slices)
    if slices and slices[0][0] < constraint.level:
        raise ValueError(f"its slice level {levels[slices[0][0]]} is above its own level {levels[constraint.level]}")
    for (above, outer), (level, inner) in pairwise(slices):
        if level <= above or outer % inner:
            raise ValueError(f"each entry of {SLICE_LAYERS} needs a lower level and a size that divides the one before")
    return constraint


def _slices(asked: Mapping[str, str]) -> list[tuple[Any, int]]:
    if SLICE_LAYERS not in asked:
        if SLICE_LEVEL not in asked and asked.get(SLICE_SIZE, "1") == "1":
            return []
        size = asked.get(SLICE_SIZE, "")
        if SLICE_LEVEL not in asked or not size.isdecimal() or not 0 < int(size[:10]) < 2**31:
            raise ValueError(f"slices need both {SLICE_LEVEL} and a positive number in {SLICE_SIZE}")
        return [(asked[SLICE_LEVEL], int(size[:10]))]
    if SLICE_LEVEL in asked or SLICE_SIZE in asked:
        raise ValueError(f"{SLICE_LAYERS} excludes the other slice annotations")
    try:
        layers = [(layer["topology"], layer["size"]) for layer in json.loads(asked[SLICE_LAYERS])]
    except (ValueError, TypeError, KeyError, RecursionError):
        layers = []
    if not layers or not all(type(size) is int and 0 < size < 2**31 for _, size in layers):
        raise ValueError(f'{SLICE_LAYERS} must be JSON such as [{{"topology": "rack", "size": 4}}]')
    return layers
