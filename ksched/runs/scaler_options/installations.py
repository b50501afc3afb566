"""Find the cluster-autoscaler's flags in the files that install it: a workload's container, or its chart's values."""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterator, Sequence
from typing import Any, NamedTuple

from ksched.common.documents import Document, KeyPath
from ksched.errors import InputError
from ksched.runs.scaler_options.cluster_autoscaler import ClusterAutoscalerOptions

_PROGRAM = re.compile(r"(\S*/)?cluster-autoscaler")
_IN_SCRIPT = re.compile(r"(?m)^[^#\n]*?\bcluster-autoscaler[ \t]+(-[^\n;&|]*)")
_CHART_KEYS = {"autoDiscovery", "autoscalingGroups", "autoscalingGroupsnamePrefix", "expanderPriorities"}
_PRIORITIES = "cluster-autoscaler-priority-expander"


class Flag(NamedTuple):
    """A flag's name without its dashes, its value, and its file and line."""

    name: str
    value: Any
    place: str | None


def installed_flags(documents: Sequence[Document]) -> list[Flag] | None:
    """Return the flags of the one cluster-autoscaler that some documents install; None if there is none."""
    installations = []
    priorities: list[Flag] = []
    for document in documents:
        for source, data, at in _mappings(document, document.data, ()):
            flags = _of_container(source, data, at) if at[-2:-1] == ("containers",) else _of_chart(source, data, at)
            if flags is not None:
                installations.append((source.where(at), flags))
            priorities += _priorities(source, data, at)
    if len(installations) > 1:
        places = "; ".join(where for where, _ in installations)
        raise InputError(
            f"expected one cluster-autoscaler, found {len(installations)}: {places}",
            where=documents[0].file,
            hint="copy the one to use into a file of its own",
        )
    return [*installations[0][1], *priorities] if installations else None


def _mappings(document: Document, data: Any, at: KeyPath) -> Iterator[tuple[Document, dict[Any, Any], KeyPath]]:
    """Yield every mapping within ``data``, also in a chart's values that Argo CD or a ConfigMap keeps as text."""
    if isinstance(data, dict):
        yield document, data, at
        for key, value in data.items():
            yield from _mappings(document, value, (*at, key))
    elif isinstance(data, list):
        for index, item in enumerate(data):
            yield from _mappings(document, item, (*at, index))
    elif isinstance(data, str) and at and str(at[-1]).startswith("values") and "extraArgs:" in data:
        for inner in document.embedded(at):
            yield from _mappings(inner, inner.data, ())


def _of_container(document: Document, container: dict[Any, Any], at: KeyPath) -> list[Flag] | None:
    words = [*_words(document, container, at, "command"), *_words(document, container, at, "args")]
    words = [(_expanded(word, container.get("env")), place) for word, place in words]
    for word, place in words:
        if script := _IN_SCRIPT.search(word.replace("\\\n", " ")):
            try:
                return _flags([(part, place) for part in shlex.split(script[1], comments=True)])
            except ValueError as error:
                raise InputError(f"cannot read this command: {error}", where=place, hint="list its flags") from None
    if container.get("command"):
        is_autoscaler = any(_PROGRAM.fullmatch(word) for word, _ in words[:2])  # the first may be a wrapper
    else:
        is_autoscaler = "cluster-autoscaler" in f"{container.get('name')} {container.get('image')}"
    return _flags(words) if is_autoscaler else None


def _expanded(word: str, variables: Any) -> str:
    """Replace ``$(NAME)`` as the kubelet does, where the manifest has the variable's value."""
    for variable in variables if isinstance(variables, list) else ():
        match variable:
            case {"name": name, "value": value}:
                word = word.replace(f"$({name})", str(value))
    return word


def _of_chart(document: Document, values: dict[Any, Any], at: KeyPath) -> list[Flag] | None:
    flags = _flags(_words(document, values, at, "extraArgs"))
    if isinstance(values.get("extraArgs"), dict):
        for key, value in values["extraArgs"].items():
            name = re.sub(r"_\d+$", "", str(key))  # the chart's way to repeat a flag
            flags.append(Flag(name, "true" if value is None else str(value), document.place((*at, "extraArgs", key))))
    flags += _flags(_words(document, values, at, "customArgs"))
    # Many charts have extraArgs, so these must show whose they are.
    has_own_flag = any(flag.name.replace("-", "_") in ClusterAutoscalerOptions.model_fields for flag in flags)
    return flags if has_own_flag or values.keys() & _CHART_KEYS else None


def _words(document: Document, data: dict[Any, Any], at: KeyPath, key: str) -> list[tuple[str, str | None]]:
    """List the items under a key with their places."""
    if not isinstance(data.get(key), list):
        return []
    return [(str(word), document.place((*at, key, index))) for index, word in enumerate(data[key])]


def _flags(words: Sequence[tuple[str, str | None]]) -> list[Flag]:
    """Read ``--name=value``, ``--name value`` and ``--name``."""
    flags: list[Flag] = []
    awaits_value = False
    for word, place in words:
        if flag := re.fullmatch(r"(?s)--?([a-zA-Z][^=\s]*)(?:[=\s](.*))?", word):
            awaits_value = flag[2] is None
            flags.append(Flag(flag[1], "true" if awaits_value else flag[2], place))
        elif awaits_value:
            awaits_value = False
            flags[-1] = flags[-1]._replace(value=word)
    return flags


def _priorities(document: Document, data: dict[Any, Any], at: KeyPath) -> list[Flag]:
    """Read the priority expander's table from its ConfigMap, or from the chart's value."""
    match data:
        case {"metadata": {"name": name}, "data": {"priorities": table}} if name == _PRIORITIES:
            path = (*at, "data", "priorities")
        case {"expanderPriorities": table} if table:
            path = (*at, "expanderPriorities")
        case _:
            return []
    tables = [inner.data for inner in document.embedded(path)] if isinstance(table, str) else [table]
    return [Flag("priorities", table, document.place(path)) for table in tables]
