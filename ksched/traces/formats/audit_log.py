"""Reader of the api-server's audit log: JSON lines of ``audit.k8s.io/v1`` events, in one file or several.

- Creations need level RequestResponse. For status updates, bindings and deletions, level Request is enough.
- Each api-server writes its own log in batches, so events are merged, reordered and deduplicated while they stream.
- A log shows only what changed. A snapshot supplies the objects that are older.
"""

from __future__ import annotations

import json
import math
import re
from collections import Counter
from collections.abc import Callable, Generator, Iterable, Iterator, Mapping
from functools import partial
from pathlib import Path
from typing import Any

from ksched.errors import InputError
from ksched.objects.kinds import KINDS as MODELS
from ksched.traces.formats import TraceFormat, found_files
from ksched.traces.formats.fields import KEY, Fields, RawFiles, left_out
from ksched.traces.formats.raw_files import file_format, stem
from ksched.traces.kubernetes.cluster_record import ClusterRecord, seconds
from ksched.traces.kubernetes.history import History
from ksched.traces.kubernetes.initial_state import can_change, read_snapshot
from ksched.traces.kubernetes.log_lines import (
    TORN,
    Line,
    is_torn,
    merged,
    numbered_lines,
    reading,
    reordered,
    sorted_on_disk,
)
from ksched.traces.kubernetes.queueing_kinds import CONFIGURATION, SUBMISSIONS, GroupKind
from ksched.traces.kubernetes.reduction import KINDS, Json, at, picked
from ksched.traces.kubernetes.submissions import group_metadata
from ksched.traces.schema import AUDIT_LOG_SOURCE
from ksched.traces.trace import Trace

CHANGES = ("create", "update", "patch", "delete", "deletecollection")
LEVEL = "audit pods, pods/binding, pods/status, pods/eviction, nodes and nodes/status at level RequestResponse"
FIELDS = Fields("an event", {
    **dict.fromkeys(("auditID", "stage", "verb", "requestURI", "objectRef", "responseStatus"), KEY),
    **dict.fromkeys(("requestObject", "responseObject"), "job, cpu, memory"), "requestReceivedTimestamp": "submit",
    **left_out("level", "user", "impersonatedUser", "sourceIPs", "userAgent", "stageTimestamp", "annotations"),
})  # fmt: skip
_BUILT_IN = {
    model.PLURAL: GroupKind(model.API_VERSION.rpartition("/")[0], model.KIND)
    for model in MODELS.values()
    if model.KIND in (*KINDS, "Pod", "Node")
}
_RESOURCES: dict[tuple[str | None, str], GroupKind] = {
    **{(group, plural): kind for plural, kind in _BUILT_IN.items() for group in (None, kind.group)},
    **{(kind.group, kind.plural): kind for kind in (*SUBMISSIONS, *CONFIGURATION)},
}
"""By API group and resource."""
_SUBRESOURCES = (None, "", "status", "binding", "eviction", "resize")
_TIME_KEY = b'"requestReceivedTimestamp"'
_TIME = re.compile(rb'\s*:\s*"([^"]+)"')
_NEEDED = (
    re.compile(rb'"verb"\s*:\s*"(?:%b)"' % "|".join(CHANGES).encode()),
    re.compile(rb'"resource"\s*:\s*"(?:%b)"' % "|".join(sorted({plural for _, plural in _RESOURCES})).encode()),
    re.compile(rb'"ResponseComplete"'),
)
"""A line that lacks one of these is skipped without being parsed."""
_EVICTED = {"type": "DisruptionTarget", "status": "True", "reason": "EvictionByEvictionAPI"}
_STALE_S = 900
"""A kubelet reports its node's status every five minutes, so a snapshot is hardly older than its latest report."""
_reading = partial(reading, what="an audit event", hint="expected an audit.k8s.io/v1 Event per line")


class _OutOfOrder(Exception):
    """An event came too late to be put in its place."""


def _variants(data: Path) -> dict[str, Path]:
    if data.is_file():
        return {stem(data): data}
    return {path.parent.name: path.parent for path in found_files(data, "*audit*.log*", "*audit*.jsonl*")}


def _read(found: Path, variant: str, initial: Path | None = None) -> Trace:
    files = [found] if found.is_file() else sorted(path for path in found.glob("*audit*") if _is_log(path, initial))
    try:
        log = _Log(files, initial).read(reordered)
    except _OutOfOrder:
        log = None  # leave the handler first, which keeps the first attempt in memory
    history = (log or _Log(files, initial).read(sorted_on_disk)).history
    if history is None or not history.record.pods:
        raise InputError("contains no pod with its spec", where=str(found), hint=LEVEL)
    if not any(pod.start for pod in history.record.pods):
        history.record.changes[f"no pod has a start time: {LEVEL}"] = 1
    if initial is None and (history.has_older or history.nodes.has_older or history.unknown_nodes()):
        history.record.warn(
            "no-initial-state",
            "the log starts on a running cluster, so pods that never changed in it are missing and waits are too "
            "short; convert it with --initial and a file from `ksched snapshot`",
        )
    sources = RawFiles(__name__, FIELDS).facts(*files, *filter(None, [initial]))
    return history.trace(variant, {"source": AUDIT_LOG_SOURCE, **sources})


def _is_log(path: Path, initial: Path | None) -> bool:
    """Tell a log from the audit policy and the snapshot beside it."""
    is_initial = initial is not None and path.resolve() == initial.resolve()
    return path.is_file() and path.suffix not in (".yaml", ".yml") and not is_initial


def _kind_of(event: Mapping[str, Any]) -> GroupKind | None:
    """Return the kind that an event concerns, if a trace reads it."""
    reference = event.get("objectRef") or {}
    group = reference.get("apiGroup") or GroupKind.of(event.get("responseObject") or {}).group or None
    return _RESOURCES.get((group, reference.get("resource", "")))


def _is_change(event: Mapping[str, Any]) -> bool:
    """Return whether an event is a successful change of an object that a trace reads."""
    reference = event.get("objectRef") or {}
    return (
        event.get("stage") == "ResponseComplete"
        and event.get("verb") in CHANGES
        and _kind_of(event) is not None
        and reference.get("subresource") in _SUBRESOURCES
        and (event.get("responseStatus") or {}).get("code", 200) < 300
    )


def _is_dry_run(event: Mapping[str, Any]) -> bool:
    """Look for ``dryRun`` in the query, and in the body of a deletion or eviction."""
    body = event.get("requestObject")
    options = body.get("deleteOptions") or body if isinstance(body, dict) else {}
    return "dryRun=All" in event.get("requestURI", "") or bool(options.get("dryRun"))


def _time_of(line: bytes) -> float | None:
    """Find an event's time, if possible without parsing it. Return None for other JSON objects."""
    key = line.rfind(_TIME_KEY)
    is_plain = key >= 0 and line.find(_TIME_KEY) == key and line.startswith(b"{") and b"}" in line[-3:]
    if is_plain and (match := _TIME.match(line, key + len(_TIME_KEY))):
        return seconds(match[1].decode())
    event = json.loads(line)
    if stamp := event.get("requestReceivedTimestamp"):
        return seconds(stamp)
    if _is_change(event):
        raise InputError("the event has no requestReceivedTimestamp", hint="correct or remove this line")
    return None


def _patched(target: Any, patch: Any) -> Any:
    """Apply a JSON merge patch. For a node's labels, taints and resources, a strategic one is the same."""
    if not isinstance(patch, dict):
        return patch
    both = dict(target) if isinstance(target, dict) else {}
    both |= {key: _patched(both.get(key), value) for key, value in patch.items() if not key.startswith("$")}
    return {key: value for key, value in both.items() if value is not None}


class _Log:
    """One pass over the files of a log. ``history`` is None until its first event."""

    def __init__(self, files: list[Path], initial: Path | None) -> None:
        self.history: History | None = None
        self._files, self._record = files, ClusterRecord()
        self._snapshot = [] if initial is None else list(filter(can_change, read_snapshot(initial, self._record)))
        self._drops: Counter[str] = Counter()
        self._torn: set[int] = set()
        self._end = 0.0

    def read(self, order: Callable[[Iterable[Line]], Iterator[Line]]) -> _Log:
        """Apply all events in this order. Raise _OutOfOrder if it is not that of their times."""
        previous, seen = Line(-math.inf, 0, 0, b""), set[str]()
        for line in order(merged([partial(self._lines, number) for number in range(len(self._files))])):
            with _reading(self._files[line.file], line.number):
                event = json.loads(line.text)
                if not _is_change(event):
                    continue
                if line < previous:
                    raise _OutOfOrder
                if line.time > previous.time:  # the copies of an event have the same time
                    seen.clear()
                previous, identifier = line, event.get("auditID")
                if identifier and identifier in seen:
                    self._drops["events that are there twice"] += 1
                elif _is_dry_run(event):
                    self._drops["dry runs"] += 1
                else:
                    seen.add(identifier)
                    self._take(self.history or self._begin(line.time), line.time, event)
        if self.history is not None:
            self.history.end = self._end
            self.history.drops += self._drops + Counter({TORN: len(self._torn)})
            self._add_snapshot(self.history, self._end)
        return self

    def _lines(self, file: int) -> Generator[Line]:
        path = self._files[file]
        for number, text in numbered_lines(path):
            if is_torn(number, text):
                self._torn.add(file)
                continue
            with _reading(path, number):
                time = _time_of(text)
            self._end = max(self._end, time or 0)
            if time is not None and all(pattern.search(text) for pattern in _NEEDED):
                yield Line(time, file, number, text)

    # -- the snapshot -----------------------------------------------------------------------------------------

    def _begin(self, time: float) -> History:
        history = self.history = History(time, self._record)
        conditions = (one for found in self._snapshot for one in at(found, "status.conditions") or ())
        reported = max(map(seconds, filter(None, (one.get("lastHeartbeatTime") for one in conditions))), default=time)
        if time - reported > _STALE_S:
            history.record.warn(
                "stale-initial-state",
                f"the initial snapshot is about {(time - reported) / 3600:.1f} h older than the log, so pods that "
                "ended in between never end; take the snapshot while the log is being written",
            )
        self._add_snapshot(history, time)
        return history

    def _add_snapshot(self, history: History, time: float) -> None:
        """Add the unknown objects that existed at this time. The snapshot may be younger than the log."""
        younger = []
        for found in self._snapshot:
            if seconds(found["metadata"].get("creationTimestamp")) >= math.floor(time):
                younger.append(found)
            elif history.knows(found):
                continue
            elif found["kind"] == "Node":
                history.nodes.update(time, found)
            elif found["kind"] != "Pod":
                history.submissions.update(time, found)
            else:
                history.find_pod(time, found)
                history.update_pod(time, found)
        self._snapshot = younger

    # -- events -----------------------------------------------------------------------------------------------

    def _take(self, history: History, time: float, event: Mapping[str, Any]) -> None:
        reference, verb, answer = event["objectRef"], event["verb"], event.get("responseObject") or {}
        kind = _kind_of(event)
        assert kind is not None
        request = event.get("requestObject")
        request = request if isinstance(request, dict) else {}
        whole = answer if answer.get("kind") == kind.kind else None
        if verb == "deletecollection":
            self._delete_collection(history, time, event, kind)
        elif kind.kind == "Pod":
            self._pod(history, time, event, request, whole)
        elif kind.kind == "Node":
            name = reference.get("name") or at(whole or request, "metadata.name")
            self._node(history, time, verb, name, request, whole)
        elif kind in SUBMISSIONS:
            self._submission(history, time, event, kind, whole)
        else:
            self._object(history, time, event, kind, whole)

    def _delete_collection(self, history: History, time: float, event: Mapping[str, Any], kind: GroupKind) -> None:
        reference, answer = event["objectRef"], event.get("responseObject") or {}
        for item in answer.get("items") or ():
            deleted = {"apiVersion": answer.get("apiVersion", "v1"), **item, "kind": kind.kind}
            own = {**reference, "name": item["metadata"]["name"]}
            self._take(history, time, {"verb": "delete", "objectRef": own, "responseObject": deleted})
        if "items" in answer or kind.kind not in ("Pod", "Node"):
            return
        if kind.kind == "Pod" and "Selector=" not in event.get("requestURI", "Selector="):
            history.delete_namespace(time, reference["namespace"])
        else:
            self._drops[f"deletecollection without the deleted objects: {LEVEL}"] += 1

    def _submission(
        self, history: History, time: float, event: Mapping[str, Any], kind: GroupKind, whole: Json | None
    ) -> None:
        named = {"kind": kind.kind, "metadata": picked(event["objectRef"], ("namespace", "name"))}
        if whole is None and event["verb"] == "update" and at(event, "requestObject.kind") == kind.kind:
            whole = event["requestObject"]
        if whole is not None:
            history.submissions.update(time, whole, is_creation=event["verb"] == "create")
        elif event["verb"] == "create":
            text = f"{kind.kind}s are logged without their specs, so the waits before their first pods are missing"
            history.record.warn("no-submissions", text, hint=f"audit {kind.plural} at level RequestResponse")
        if event["verb"] == "delete":
            history.submissions.delete(time, whole or named)

    def _object(
        self, history: History, time: float, event: Mapping[str, Any], kind: GroupKind, whole: Json | None
    ) -> None:
        if whole is not None:
            history.update_object(time, whole, is_creation=event["verb"] == "create")
        is_deleted = event["verb"] == "delete" or at(whole, "metadata.deletionTimestamp")
        if is_deleted and not at(whole, "metadata.finalizers"):  # Kueue keeps a queue until its workloads have ended
            history.delete_object(time, whole or {"kind": kind.kind, "metadata": event["objectRef"]})

    def _node(self, history: History, time: float, verb: str, name: str, request: Json, whole: Json | None) -> None:
        known = history.nodes.state(name)
        if whole is None and verb != "delete":
            whole = request if request.get("kind") == "Node" else known and _patched(known, request)
        if whole and known is None and verb == "patch" and at(request, "spec.unschedulable"):
            # The node first appears when it is drained, so it was schedulable until then.
            history.nodes.update(time, _patched(whole, {"spec": {"unschedulable": None}}))
        if whole:
            history.nodes.update(time, whole, joined=time if verb == "create" else None)
        else:
            history.has_older |= known is None and verb != "create"
        if verb == "delete":
            history.nodes.delete(time, name)

    def _pod(self, history: History, time: float, event: Mapping[str, Any], request: Json, whole: Json | None) -> None:
        reference, verb = event["objectRef"], event["verb"]
        subresource = reference.get("subresource")
        named = picked(reference, ("namespace", "name", "uid"))
        if subresource == "eviction":  # its own uid is not the pod's
            named.pop("uid", None)
        elif uid := at(request, "metadata.uid") or at(request, "preconditions.uid"):
            named["uid"] = uid
        if not subresource:
            named |= group_metadata(request)
        pod = whole or {"metadata": named, **picked(request, ["status"] if subresource == "status" else [])}
        if subresource == "binding":
            history.bind_pod(time, pod, at(request, "target.name"))
        elif verb == "create" and not subresource:
            if whole:
                history.create_pod(time, whole)
            else:
                self._drops["pods without their spec: " + LEVEL] += 1
        else:
            if whole:
                history.find_pod(time, whole)
            elif not history.knows(pod):
                history.has_older = True
            if subresource == "eviction":  # the api-server adds this condition, in no request of its own
                pod = {**pod, "status": {"conditions": [_EVICTED]}}
            history.update_pod(time, pod, is_deletion=verb == "delete" or subresource == "eviction")


def audit_format(initial: Path | None = None) -> TraceFormat:
    """Define the format, for logs that begin with the state in the snapshot ``initial``."""
    return file_format(
        "audit-log",
        "Audit log of a Kubernetes api-server",
        _variants,
        partial(_read, initial=initial),
        files="*audit*.log, *audit*.jsonl",
        missing="there is no folder {} with audit logs",
    )


FORMAT = audit_format()
