"""Reader of the api-server's audit log: JSON lines of ``audit.k8s.io/v1`` events, in one file or several.

Pods come with ``create``, are placed by their binding, and end when their status says so or they are deleted. Facts:

- the log needs level RequestResponse for pods and nodes: below it, there are names and no sizes;
- each api-server writes a log of its own and batches events, so they are sorted, and what is there twice counts once;
- what was there before the log began is known from its first status update: such pods come when the log begins;
- a pod that is deleted while it runs holds its node until the kubelet has ended it: the last deletion counts.
"""

from __future__ import annotations

import json
from collections import Counter
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

from ksched.common.csv_files import opened
from ksched.errors import InputError
from ksched.objects import Node, Pod
from ksched.objects.manifests import parse
from ksched.traces.formats import TraceFormat, found_files
from ksched.traces.formats.kube_objects import PodTable, seconds, workload_of
from ksched.traces.formats.raw_files import stem
from ksched.traces.schema import SourceFile
from ksched.traces.trace import Trace

ENDS = {"Succeeded": "finished", "Failed": "failed"}
CHANGES = ("create", "update", "patch", "delete")
LEVEL = "set level RequestResponse for pods and nodes in the audit policy"


def _variants(data: Path) -> dict[str, Path]:
    if data.is_file():
        return {stem(data): data}
    return {path.parent.name: path.parent for path in found_files(data, "*audit*.log*", "*audit*.jsonl*")}


def _read(data: Path, variant: str) -> Trace:
    found = _variants(data).get(variant)
    if found is None:
        raise InputError(f"there is no folder {variant} with audit logs", where=str(data))
    files = [found] if found.is_file() else sorted(path for path in found.glob("*audit*") if path.is_file())
    log = _Log()
    for event in sorted(_events(files, log.drops), key=lambda event: str(event["requestReceivedTimestamp"])):
        log.take(event)
    if not log.table.rows:
        raise InputError("tells of no pod with its spec", where=str(found), hint=LEVEL)
    manifest = {
        "source": "audit log of a Kubernetes api-server",
        "source_files": tuple(SourceFile.of(path) for path in files),
        "drops": dict(log.drops),
        "changes": dict(log.changes),
        "importer": __name__,
    }
    nodes = [(node, log.lives.get(name, {})) for name, node in log.nodes.items()]
    return log.table.trace(nodes, name=variant, manifest=manifest)


def _events(files: list[Path], drops: Counter[str]) -> Iterator[dict[str, Any]]:
    """Changes of pods and nodes that were answered well, each once."""
    seen: set[str] = set()
    for path in files:
        with opened(path) as file:
            for number, line in enumerate(file, 1):
                if not line.strip():
                    continue
                try:
                    event = json.loads(line)
                    wanted = (
                        event.get("stage") == "ResponseComplete"
                        and event.get("verb") in CHANGES
                        and (event.get("objectRef") or {}).get("resource") in ("pods", "nodes")
                        and (event.get("responseStatus") or {}).get("code", 200) < 300
                        and seconds(event["requestReceivedTimestamp"]) > 0
                    )
                except (ValueError, AttributeError, KeyError, TypeError):
                    hint = "expected an audit.k8s.io/v1 Event a line"
                    raise InputError("is no audit event", where=f"{path}:{number}", hint=hint) from None
                if wanted and event.get("auditID") in seen:
                    drops["events that are there twice"] += 1
                elif wanted:
                    seen.add(event.get("auditID"))
                    yield event


class _Log:
    """What the events say so far of pods and nodes, by name."""

    def __init__(self) -> None:
        self.table = PodTable()
        self.nodes: dict[str, Node] = {}
        self.lives: dict[str, dict[str, float]] = {}
        self.drops: Counter[str] = Counter()
        self.changes: Counter[str] = Counter()
        self._pods: dict[str, dict[str, Any]] = {}
        self._begin: float | None = None

    def take(self, event: Mapping[str, Any]) -> None:
        reference, time = event["objectRef"], seconds(event["requestReceivedTimestamp"])
        self._begin = time if self._begin is None else self._begin
        answer = event.get("responseObject") or {}
        found = parse(answer) if answer.get("kind") in ("Pod", "Node") else None
        if reference["resource"] == "nodes":
            self._node(event["verb"], reference, found, time)
            return
        key = (
            f"{reference.get('namespace', 'default')}/{reference.get('name') or answer.get('metadata', {}).get('name')}"
        )
        subresource = reference.get("subresource")
        if subresource == "binding":
            if key in self._pods:
                target = (event.get("requestObject") or {}).get("target") or {}
                self._pods[key].update(start=time, node=target.get("name"))
            else:
                self.drops["bindings of pods whose creation is not in the log"] += 1
            return
        if subresource not in (None, "status"):
            return
        if isinstance(found, Pod):
            self._pod(event["verb"], key, found, time)
        elif event["verb"] == "delete" and key in self._pods:
            self._end(key, time, "killed")
        elif event["verb"] == "create":
            self.drops["pods without their spec: " + LEVEL] += 1

    def _node(self, verb: str, reference: Mapping[str, Any], found: Any, time: float) -> None:
        name = str(reference.get("name") or (found.name if isinstance(found, Node) else ""))
        if verb == "create":
            self.lives.setdefault(name, {})["join"] = time
        elif verb == "delete":
            self.lives.setdefault(name, {})["leave"] = time
        if isinstance(found, Node) and (found.status.allocatable or found.status.capacity):
            self.nodes[name] = found

    def _pod(self, verb: str, key: str, pod: Pod, time: float) -> None:
        if verb == "create" or key not in self._pods:
            if pod.status.phase in ENDS:
                return
            row: dict[str, Any] = {"job": workload_of(pod), "submit": time, "tenant": pod.namespace or None}
            if verb != "create":
                self.changes["there before the log began: run times are what was left"] += 1
                row["submit"] = self._begin
                if pod.spec.node_name:
                    row.update(start=self._begin, node=pod.spec.node_name)
            self._pods[key] = self.table.add(pod.spec, **row)
        if pod.status.phase in ENDS:
            self._end(key, time, ENDS[pod.status.phase])
        elif verb == "delete":
            self._end(key, time, "killed")

    def _end(self, key: str, time: float, state: str) -> None:
        """The first word on how a pod ended counts, unless that was a deletion that took a while."""
        row = self._pods[key]
        if "start" not in row:
            row["state"] = "pending"
        elif row.get("state") in (None, "killed"):
            row.update(end=time, state=state)


FORMAT = TraceFormat(
    "audit-log",
    "Audit log of a Kubernetes api-server",
    _variants,
    _read,
    verified=False,
    files="*audit*.log, *audit*.jsonl",
)
