"""What the programs in a template derive from their requests, and how far their heaps may grow.

Environments and commands may hold passwords, so only a summary is kept, in an annotation of the workload. It has
nothing but the names of containers and resources, and numbers of bytes.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterator, Mapping
from contextlib import suppress
from typing import Any, NamedTuple

from ksched.errors import InputError
from ksched.objects import CPU, MEMORY, Quantity
from ksched.traces.kubernetes.allowed_fields import REQUEST_USES
from ksched.traces.kubernetes.reduction import Json, at

_PROGRAM_FIELDS = ("args", "command", "env")
READ_FIELDS = frozenset({*_PROGRAM_FIELDS, "projected"})
"""The fields that a parser must keep for the summary."""
_KINDS = ("Deployment", "StatefulSet", "DaemonSet", "CronJob")
_JVM_HEAP = re.compile(r"(?:-Xm[sx]|-XX:MaxHeapSize=)(\d{1,15})([kKmMgGtT]?)\b")
_JVM_PERCENT = re.compile(r"-XX:MaxRAMPercentage=(\d{1,3}(?:\.\d+)?)")
_NODE_HEAP = re.compile(r"--max[-_]old[-_]space[-_]size[= ](\d{1,9})\b")
_REDIS_MEMORY = re.compile(r"--maxmemory[= ](\d{1,15})([kKmMgG]?)[bB]?\b")
_UNITS = {"": 1, "k": 1 << 10, "m": 1 << 20, "g": 1 << 30, "t": 1 << 40}


class RequestUses(NamedTuple):
    """The summary of a template.

    Attributes:
        exposed: The container and resource of each request that the downward API passes to a program.
        heaps: The configured size of the heap in bytes, by container.
    """

    exposed: list[tuple[str, str]]
    heaps: dict[str, int]


def request_uses(annotations: Mapping[str, str]) -> RequestUses | None:
    """Return the summary in a workload's annotations; None if it is missing or damaged."""
    try:
        summary = json.loads(annotations[REQUEST_USES])
        exposed = [(str(name), str(resource)) for name, resource in summary["exposed"]]
        return RequestUses(exposed, {name: int(size) for name, size in summary["heaps"].items()})
    except (AttributeError, KeyError, OverflowError, TypeError, ValueError):
        return None


def summarize_programs(manifest: Json, kind: str) -> None:
    """Remove an object's environments and commands in place. A workload gets their summary, if it still had them."""
    spec = at(manifest, "spec.jobTemplate.spec") or at(manifest, "spec")
    spec = at(spec, "template.spec") or spec
    containers = [*_maps(spec, "containers"), *_maps(spec, "initContainers")]
    if kind in _KINDS:
        uses = _summary(spec, containers)
        if uses.exposed or any(map(_is_complete, containers)):
            _annotate(manifest, uses)
    # Otherwise an error of validation could quote them.
    for container in containers:
        for field in _PROGRAM_FIELDS:
            container.pop(field, None)


def _is_complete(container: Json) -> bool:
    """Return whether the allow-list has not been applied yet. The api-server always sets the path."""
    return any(field in container for field in (*_PROGRAM_FIELDS, "terminationMessagePath"))


def _annotate(manifest: Json, uses: RequestUses) -> None:
    metadata = manifest.get("metadata")
    annotations = at(metadata, "annotations") or {}
    if isinstance(metadata, dict) and isinstance(annotations, dict):
        metadata["annotations"] = annotations | {REQUEST_USES: json.dumps(uses._asdict())}


def _items(source: Any, path: str) -> list[Any]:
    """Return the list at a path. The manifest has not been validated yet."""
    items = at(source, path)
    return items if isinstance(items, list) else []


def _maps(source: Any, path: str) -> list[Json]:
    return [item for item in _items(source, path) if isinstance(item, dict)]


def _summary(spec: Any, containers: list[Json]) -> RequestUses:
    references = list(_references(spec, containers))
    uses = RequestUses([], {})
    for container in containers:
        name = str(container.get("name"))
        for resource in (CPU, MEMORY):
            if (name, f"requests.{resource}") in references:
                uses.exposed.append((name, resource))
        if heap := _heap_size(container):
            uses.heaps[name] = heap
    return uses


def _references(spec: Any, containers: list[Json]) -> Iterator[tuple[Any, Any]]:
    """Yield the container and the field of each ``resourceFieldRef``."""
    for container in containers:
        for variable in _items(container, "env"):
            reference = at(variable, "valueFrom.resourceFieldRef")
            yield at(reference, "containerName") or container.get("name"), at(reference, "resource")
    for volume in _items(spec, "volumes"):
        for source in (volume, *_items(volume, "projected.sources")):
            for item in _items(source, "downwardAPI.items"):
                yield at(item, "resourceFieldRef.containerName"), at(item, "resourceFieldRef.resource")


def _heap_size(container: Json) -> int:
    """Return the largest heap that the options of a JVM, Node.js or Redis name, or 0."""
    values = [at(variable, "value") for variable in _items(container, "env")]
    text = " ".join(map(str, [*values, *_items(container, "command"), *_items(container, "args")]))
    with_units = [*_JVM_HEAP.findall(text), *_REDIS_MEMORY.findall(text)]
    sizes = [int(number) * _UNITS[unit.lower()] for number, unit in with_units]
    sizes += [int(number) * _UNITS["m"] for number in _NODE_HEAP.findall(text)]
    for percent in _JVM_PERCENT.findall(text):
        with suppress(InputError, ValueError):  # validation reports a malformed limit, with its place
            limit = Quantity.parse(str(at(container, "resources.limits.memory") or 0))
            sizes.append(int(limit.value() * float(percent) / 100))
    return max(sizes, default=0)
