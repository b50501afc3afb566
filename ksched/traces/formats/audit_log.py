"""Reader of the api-server's audit log: JSON lines of ``audit.k8s.io/v1`` events, in one file or several.

A pod arrives at its ``create``, starts at its binding, and ends at its final status, eviction or deletion.

- The log needs level RequestResponse: lower levels have names but no requests.
- Each api-server writes its own log in batches, so events are sorted and deduplicated.
- A pod that is older than the log appears with its first update, and is submitted at the start of the log.
- A deleted pod holds its node until the kubelet has stopped it, so the last deletion counts.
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
from ksched.traces.formats import found_files
from ksched.traces.formats.raw_files import file_format, provenance, stem
from ksched.traces.kubernetes.cluster_record import ClusterRecord, RecordedPod, seconds
from ksched.traces.kubernetes.node_rows import node_differences
from ksched.traces.schema import NodeEventKind
from ksched.traces.trace import Trace

ENDS = {"Succeeded": "finished", "Failed": "failed"}
CHANGES = ("create", "update", "patch", "delete", "deletecollection")
LEVEL = "audit pods, pods/binding, pods/status, pods/eviction, nodes and nodes/status at level RequestResponse"


def _variants(data: Path) -> dict[str, Path]:
    if data.is_file():
        return {stem(data): data}
    return {path.parent.name: path.parent for path in found_files(data, "*audit*.log*", "*audit*.jsonl*")}


def _read(found: Path, variant: str) -> Trace:
    files = [found] if found.is_file() else sorted(path for path in found.glob("*audit*") if path.is_file())
    log = _Log()
    for event in sorted(_events(files, log.drops), key=lambda event: str(event["requestReceivedTimestamp"])):
        log.take(event)
    if not log.table.pods:
        raise InputError("contains no pod with its spec", where=str(found), hint=LEVEL)
    if not any(pod.start for pod in log.table.pods):
        log.changes[f"no pod has a start time: {LEVEL}"] = 1
    manifest = {
        "source": "audit log of a Kubernetes api-server",
        "drops": dict(log.drops),
        "changes": dict(log.changes),
        **provenance(__name__, *files),
    }
    nodes = [(node, log.lives.get(name, {})) for name, node in log.nodes.items()]
    return log.table.trace(nodes, name=variant, manifest=manifest, node_events=log.node_events)


def _events(files: list[Path], drops: Counter[str]) -> Iterator[dict[str, Any]]:
    """Yield each successful change of a pod or node once."""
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
                    hint = "expected an audit.k8s.io/v1 Event per line"
                    raise InputError("is not an audit event", where=f"{path}:{number}", hint=hint) from None
                if wanted and event.get("auditID") in seen:
                    drops["events that are there twice"] += 1
                elif wanted and _is_dry_run(event):
                    drops["dry runs"] += 1
                elif wanted:
                    seen.add(event.get("auditID"))
                    yield event


def _is_dry_run(event: Mapping[str, Any]) -> bool:
    """Look for ``dryRun`` in the query, and in the body of a deletion or eviction."""
    body = event.get("requestObject")
    options = body.get("deleteOptions") or body if isinstance(body, dict) else {}
    return "dryRun=All" in event.get("requestURI", "") or bool(options.get("dryRun"))


def _before_patch(node: Node, patch: Any) -> Node:
    """Undo a cordon, for a node that first appears in the log when it is drained."""
    cordons = isinstance(patch, dict) and (patch.get("spec") or {}).get("unschedulable")
    return node.replaced(spec=node.spec.replaced(unschedulable=False)) if cordons else node


class _Log:
    """The pods and nodes reconstructed from the events so far."""

    def __init__(self) -> None:
        self.table = ClusterRecord()
        self.nodes: dict[str, Node] = {}
        """The first known state of each node."""
        self.node_events: list[dict[str, Any]] = []
        self._latest: dict[str, Node] = {}
        self.lives: dict[str, dict[str, float]] = {}
        self.drops: Counter[str] = Counter()
        self.changes: Counter[str] = Counter()
        self._pods: dict[str, RecordedPod] = {}
        self._begin: float | None = None

    def take(self, event: Mapping[str, Any]) -> None:
        reference, time = event["objectRef"], seconds(event["requestReceivedTimestamp"])
        self._begin = time if self._begin is None else self._begin
        answer = event.get("responseObject") or {}
        if event["verb"] == "deletecollection":
            self._delete_collection(event, answer)
            return
        found = parse(answer) if answer.get("kind") in ("Pod", "Node") else None
        if reference["resource"] == "nodes":
            self._node(event["verb"], reference, found, time, event.get("requestObject"))
            return
        key = (
            f"{reference.get('namespace', 'default')}/{reference.get('name') or answer.get('metadata', {}).get('name')}"
        )
        subresource = reference.get("subresource")
        if subresource == "binding":
            if key in self._pods:
                target = (event.get("requestObject") or {}).get("target") or {}
                self._pods[key].start, self._pods[key].node = time, target.get("name")
            else:
                self.drops["bindings of pods whose creation is not in the log"] += 1
            return
        if subresource == "eviction" and key in self._pods:
            self._end(key, time, "killed")
        if subresource not in (None, "status"):
            return
        if isinstance(found, Pod):
            self._pod(event["verb"], key, found, time)
        elif event["verb"] == "delete" and key in self._pods:
            self._end(key, time, "killed")
        elif event["verb"] == "create":
            self.drops["pods without their spec: " + LEVEL] += 1

    def _delete_collection(self, event: Mapping[str, Any], answer: Mapping[str, Any]) -> None:
        if "items" not in answer:
            self.drops[f"deletecollection without the deleted objects: {LEVEL}"] += 1
        for item in answer.get("items") or ():
            reference = {**event["objectRef"], "name": item["metadata"]["name"]}
            deleted = {**item, "apiVersion": "v1", "kind": "Pod" if reference["resource"] == "pods" else "Node"}
            self.take({**event, "verb": "delete", "objectRef": reference, "responseObject": deleted})

    def _node(self, verb: str, reference: Mapping[str, Any], found: Any, time: float, request: Any) -> None:
        name = str(reference.get("name") or (found.name if isinstance(found, Node) else ""))
        life, event = self.lives.setdefault(name, {}), {"node": name, "time": time}
        if verb == "create" and "leave" in life and name in self.nodes:
            self.node_events.append({**event, "time": life.pop("leave"), "kind": NodeEventKind.REMOVE})
            self.node_events.append({**event, "kind": NodeEventKind.ADD})
        elif verb == "create":
            self.lives[name] = {"join": time}
        elif verb == "delete":
            life["leave"] = time
        if isinstance(found, Node) and (found.status.allocatable or found.status.capacity):
            if name not in self.nodes:
                self.nodes[name] = self._latest[name] = _before_patch(found, request) if verb == "patch" else found
            self.node_events += [event | change for change in node_differences(self._latest[name], found)]
            self._latest[name] = found

    def _pod(self, verb: str, key: str, pod: Pod, time: float) -> None:
        if verb == "create" or key not in self._pods:
            if pod.status.phase in ENDS:
                return
            if verb != "create":
                self.changes["there before the log began: run times are what was left"] += 1
            submit = time if verb == "create" else self._begin or time
            row = self._pods[key] = self.table.add_pod(pod.to_dict(), submit, pinned=verb == "create")
            row.start = submit if pod.spec.node_name else None
        elif pod.spec.node_name and self._pods[key].start is None:
            self.changes["binding not in the log: started at the first update that names a node"] += 1
            self._pods[key].start, self._pods[key].node = time, pod.spec.node_name
        if pod.status.phase in ENDS:
            self._end(key, time, ENDS[pod.status.phase])
        elif verb == "delete":
            self._end(key, time, "killed")

    def _end(self, key: str, time: float, state: str) -> None:
        """Record a pod's end. Only a deletion is superseded by a later event."""
        row = self._pods[key]
        if row.start is None:
            row.end, row.state = time, "pending"
        elif row.state in (None, "killed"):
            row.end, row.state = time, state


FORMAT = file_format(
    "audit-log",
    "Audit log of a Kubernetes api-server",
    _variants,
    _read,
    files="*audit*.log, *audit*.jsonl",
    missing="there is no folder {} with audit logs",
)
