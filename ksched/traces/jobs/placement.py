"""Labels, taints, selectors, preferences and tolerations in kubectl's syntax, and names that Kubernetes accepts."""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Iterable, Mapping
from typing import Any, NamedTuple

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc

from ksched.errors import InputError
from ksched.objects.core.tolerations import TAINT_EFFECTS, parse_taint, parse_toleration
from ksched.objects.node_labels import PARTITION_LABEL, resolve_label
from ksched.objects.selector_syntax import Requirement, parse_selector
from ksched.objects.validation.names import dns_subdomain, label_value, qualified_name
from ksched.traces.build import masked, table_of
from ksched.traces.replaying.nodes import partition_label, valid_label
from ksched.traces.rows import Array, TableRows, matches
from ksched.traces.schema import TEMPLATES
from ksched.traces.table_reader.usual_columns import Taken

_EXAMPLES = {
    "labels": "disk=ssd,team=a",
    "taints": "team=a:NoSchedule,spot:NoExecute",
    "tolerations": "team=a:NoSchedule,spot",
    "node_selector": "disk=ssd,zone in (a,b),!spot",
    "prefers": "disk=ssd:80;zone in (a,b):20",
}
_TEMPLATE_COLUMNS = ("node_selector", "tolerations", "prefers")
_PREFERRED = "preferredDuringSchedulingIgnoredDuringExecution"
_MAX_WEIGHT = 100


class Preference(NamedTuple):
    """A term of a preferred node affinity. A node earns the weight if it meets all the requirements."""

    weight: int
    requirements: list[Requirement]


def valid_node_name(text: str) -> str:
    """Convert text to a DNS subdomain: ``GPU_01`` becomes ``gpu-01``."""
    name = text.lower()
    return name if dns_subdomain(name) is None else re.sub(r"[_.]", "-", valid_label(name))


def gpu_resource(model: str) -> str:
    """Return the extended resource that counts one GPU model, for clusters whose nodes have several."""
    return f"gpu.ksched.dev/{valid_label(model).casefold()}"


def queue_labels(queues: pa.Array, nodes: pa.Table) -> dict[str, tuple[str, str]]:
    """Return the node label, as key and value, of each queue that has nodes of its own."""
    exclusive = set(nodes["partition"].to_pylist()) if "partition" in nodes.column_names else set()
    shared = label_keys(nodes)
    return {
        queue: (PARTITION_LABEL, valid_label(queue))
        if valid_label(queue) in exclusive
        else (partition_label(queue), "true")
        for queue in queues.drop_null().unique().to_pylist()
        if valid_label(queue) in exclusive or partition_label(queue) in shared
    }


def label_keys(nodes: pa.Table) -> set[str]:
    """Collect the keys in the nodes' column ``labels``."""
    return set(nodes["labels"].combine_chunks().keys.unique().to_pylist()) if "labels" in nodes.column_names else set()


def renamed(rows: TableRows, column: str, convert: Callable[[str], str]) -> pa.Array:
    """Convert every cell of a column, and note the changes."""
    values, codes = rows.parse(column, lambda cell: (cell, convert(cell)))
    if changed := [f"{old!r} to {new!r}" for old, new in values if old != new]:
        more = f" and {len(changed) - 1:,} more" if len(changed) > 1 else ""
        rows.note(column, f"renamed {changed[0]}{more}, as Kubernetes requires")
    return pa.array([*(new for _, new in values), None], pa.utf8()).take(codes)


def parsed(rows: TableRows, taken: Taken) -> tuple[list[Any], Array]:
    """Parse such a column; return its distinct values, the last being None, and each row's position."""
    name = taken.meaning.name
    hint = taken.cell_hint(f"'{_EXAMPLES[name]}'")
    text = rows.text(taken.column)
    if name != "prefers":  # where a bar separates terms
        text = pc.replace_substring(text, "|", ",")
    values, codes = rows.parse(taken.column, _PARSERS[name], text=text, hint=hint)
    return [*values, None], codes


def has_preferences(rows: TableRows, taken: Taken) -> bool:
    """Tell preferences from other content under the same header."""
    return bool(matches(rows.text(taken.column), r"=|in\s*\(|^\s*!\w").any())


def parse_placement(name: str, text: str) -> list[Any]:
    """Parse a text like a cell of the column ``name``; raise InputError if it is invalid."""
    try:
        return list(_PARSERS[name](text))
    except ValueError as error:
        raise InputError(f"{name} {text!r} {error}", hint=f"write for example '{_EXAMPLES[name]}'") from None


def pod_templates(
    rows: TableRows, taken: Mapping[str, Taken], nodes: pa.Table, common: Mapping[str, Any]
) -> tuple[pa.Table, pa.Array] | None:
    """Build the table ``templates`` and each row's reference to it; None if there is nothing to put in them.

    ``common`` are fields of every pod's spec.
    """
    if not common and taken.keys().isdisjoint(_TEMPLATE_COLUMNS):
        return None
    absent: tuple[list[Any], Array] = ([None], np.zeros(len(rows), dtype=np.int64))
    columns = [parsed(rows, taken[name]) if name in taken else absent for name in _TEMPLATE_COLUMNS]
    combination = np.ravel_multi_index([codes for _, codes in columns], [len(values) for values, _ in columns])
    _, first, code = np.unique(combination, return_index=True, return_inverse=True)
    known, specs = label_keys(nodes), []
    for row in first:
        requirements, tolerations, preferences = (values[codes[row]] for values, codes in columns)
        spec = {"tolerations": tolerations} if tolerations else {}
        if requirements:
            spec["affinity"] = required_affinity(_selector_term(requirements, known))
        if preferences:
            spec["affinity"] = with_preferences(spec.get("affinity", {}), preferences, known)
        specs.append(json.dumps({**spec, **common}, sort_keys=True))
    used = np.array([spec != "{}" for spec in specs])
    return table_of(TEMPLATES, {"spec_ref": range(len(specs)), "spec": specs}), masked(code, used[code])


def required_affinity(term: Mapping[str, Any]) -> dict[str, Any]:
    """Build an affinity that requires one node selector term."""
    return {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [term]}}}


def with_preferences(affinity: Mapping[str, Any], preferences: Iterable[Preference], known: set[str]) -> dict[str, Any]:
    """Add preferred terms to an affinity. ``known`` are the keys of the nodes' labels."""
    of_nodes = affinity.get("nodeAffinity") or {}
    terms = list(of_nodes.get(_PREFERRED) or ())
    for weight, requirements in preferences:
        terms.append({"weight": weight, "preference": _selector_term(requirements, known)})
    return {**affinity, "nodeAffinity": {**of_nodes, _PREFERRED: terms}}


def _selector_term(requirements: Iterable[Requirement], known: set[str]) -> dict[str, Any]:
    expressions = [
        {"key": resolve_label(key, known), "operator": operator, "values": values}
        for key, operator, values in requirements
    ]
    return {"matchExpressions": expressions}


def _items(cell: str) -> list[str]:
    return re.findall(r"[^\s,;]+", re.sub(r"\s*([=:])", r"\1", cell))


def _validated(entry: dict[str, str]) -> dict[str, str]:
    if "effect" in entry and entry["effect"] not in TAINT_EFFECTS:
        raise ValueError(f"needs one of the effects {', '.join(TAINT_EFFECTS)}")
    for field, rule in (("key", qualified_name), ("value", label_value)):
        if field in entry and rule(entry[field]) is not None:
            raise ValueError(f"has the invalid {field} {entry[field]!r}: use up to 63 letters, digits, -, _ and .")
    return entry


def _labels(cell: str) -> list[tuple[str, str]]:
    labels: dict[str, str] = {}
    for item in _items(cell):
        key, equals, value = item.partition("=")
        if not equals or labels.setdefault(key, value) != value:
            raise ValueError(f"needs exactly one value for {key!r}")
        _validated({"key": key, "value": value})
    return sorted(labels.items())


def _taints(cell: str) -> list[dict[str, str]]:
    taints = [_validated(parse_taint(item)) for item in _items(cell)]
    if len({(taint["key"], taint["effect"]) for taint in taints}) < len(taints):
        raise ValueError("repeats a key with the same effect")
    return taints


def _tolerations(cell: str) -> list[dict[str, str]]:
    """Parse tolerations, including the suffixes ``op=Exists`` and ``for 300s`` of ``kubectl describe``."""
    found: list[dict[str, Any]] = []
    for item, seconds in re.findall(r"([^\s,;]+)(?: op=Exists)?(?: for (\d+)s)?", cell):
        entry = parse_toleration("*" if item == "op=Exists" else item)
        if not entry.get("key") and entry["operator"] == "Exists":
            entry.pop("key", None)
        if seconds and entry.get("effect") != "NoExecute":
            raise ValueError("has a duration without the effect NoExecute")
        found.append({**_validated(entry), **({"tolerationSeconds": int(seconds)} if seconds else {})})
    return found


def _preferences(cell: str) -> list[Preference]:
    """Parse selectors with optional weights. ``;`` or ``|`` ends a term, and so does a comma after a weight."""
    cell = re.sub(r"\([^()]*\)", lambda values: re.sub(r"[;|]", ",", values[0]), cell)
    cell = re.sub(r"(:\s*\d+\s*),", r"\1;", cell)
    preferences = []
    for term in filter(str.strip, re.split(r"[;|]", cell)):
        selector, colon, written = term.partition(":")
        weight = written.strip() if colon else "1"
        if not weight.isdecimal() or not 1 <= int(weight) <= _MAX_WEIGHT:
            raise ValueError(f"has the weight {weight!r}: use a whole number from 1 to {_MAX_WEIGHT}")
        if not selector.strip():
            raise ValueError("has a weight without a selector")
        preferences.append(Preference(int(weight), parse_selector(selector)))
    return preferences


_PARSERS: dict[str, Callable[[str], Any]] = {
    "labels": _labels,
    "taints": _taints,
    "tolerations": _tolerations,
    "node_selector": lambda cell: parse_selector(cell.replace(";", ",")),
    "prefers": _preferences,
}
