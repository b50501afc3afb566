"""Append to a recording. :mod:`ksched.traces.formats.recording` describes its lines."""

from __future__ import annotations

import json
import os
import sys
import threading
import time
from collections import Counter, defaultdict
from collections.abc import Container, Sequence
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Any, NamedTuple

from ksched.errors import InputError
from ksched.traces.formats.recording import VERSION, reading_line, recorded_lines
from ksched.traces.kubernetes.allowed_fields import allowed
from ksched.traces.kubernetes.chosen_annotations import keeping_annotations
from ksched.traces.kubernetes.fixed_values import marks_of
from ksched.traces.kubernetes.inventory import is_needed
from ksched.traces.kubernetes.queueing_kinds import CONFIGURATION, SUBMISSIONS, GroupKind
from ksched.traces.kubernetes.reduction import Json, at, canonical, picked, reduced_object
from ksched.traces.kubernetes.states import END_STATES, IDENTITY, disruption_of, node_essence, node_state, pod_state
from ksched.traces.kubernetes.submissions import group_metadata

Key = tuple[str, str]
_BLOCK = 1 << 16
_PRIVATE = 0o600
_RELATIONS = ("labels", "annotations", "ownerReferences")
_WITH_GROUP = frozenset((*SUBMISSIONS, *CONFIGURATION))


class _Known(NamedTuple):
    """What the file says of an object that still exists."""

    uid: str | None
    digest: int
    heading: Json | None
    """The apiVersion, kind and metadata of a Job or custom resource, which the line of its deletion repeats."""
    marks: int | None
    """A hash of a pod's labels and protections."""


def name_of(kind: GroupKind) -> str:
    """Name a kind in a recording. Jobs and custom kinds have their group, since several groups use the same names."""
    return f"{kind.kind}.{kind.group}" if kind in _WITH_GROUP else kind.kind


def key_of(manifest: Json) -> Key:
    """Return an object's namespace and name."""
    return manifest["metadata"].get("namespace", ""), manifest["metadata"]["name"]


def _submission(manifest: Json, *, is_first: bool) -> Json:
    """Reduce a Job, Workload or PodGroup. Only its first line has pod templates and the count of finished pods."""
    spec = dict(manifest.get("spec") or {})
    status = picked(manifest.get("status"), ("conditions", "startTime", "completionTime", "admission", "phase"))
    if is_first:
        status |= picked(manifest.get("status"), ["succeeded"])
    else:
        spec.pop("template", None)
        if "podSets" in spec:
            spec["podSets"] = [picked(pod_set, ("name", "count", "minCount")) for pod_set in spec["podSets"]]
    metadata = picked(manifest["metadata"], (*IDENTITY, *_RELATIONS))
    return {**picked(manifest, ("apiVersion", "kind")), "metadata": metadata, "spec": spec, "status": status}


def _reduced(manifest: Json, *, is_whole: bool) -> Json:
    """Reduce an object to what its line holds."""
    manifest = allowed(manifest)
    if manifest["kind"] == "Node":
        return node_state(manifest)
    if GroupKind.of(manifest) in SUBMISSIONS:
        return _submission(manifest, is_first=is_whole)
    if manifest["kind"] != "Pod":
        kept = reduced_object(manifest)
        has_lifetime = GroupKind.of(manifest) in CONFIGURATION or manifest["kind"] == "PodDisruptionBudget"
        identity = IDENTITY if has_lifetime else ["uid"]
        return {**kept, "metadata": kept["metadata"] | picked(manifest["metadata"], identity)}
    state = pod_state(manifest)
    if not is_whole:
        return {**state, "metadata": state["metadata"] | group_metadata(manifest)}
    meta = picked(manifest["metadata"], _RELATIONS)
    return {"apiVersion": "v1", **state, "metadata": state["metadata"] | meta, "spec": manifest["spec"]}


def _known(reduced: Json, earlier: _Known | None) -> _Known:
    kind = GroupKind.of(reduced)
    essence: Any = reduced
    marks = earlier.marks if earlier else None
    if reduced["kind"] == "Node":
        essence = node_essence(reduced)
    elif reduced["kind"] == "Pod":
        state = pod_state(reduced)
        has_ended = state["status"].get("phase") in END_STATES
        is_deleted = "deletionTimestamp" in state["metadata"]
        essence = state["spec"], has_ended, is_deleted, disruption_of(state), group_metadata(reduced)
        if "apiVersion" in reduced:
            marks = marks_of(reduced)
    elif kind in SUBMISSIONS:
        essence = _submission(reduced, is_first=False)
    heading = picked(reduced, ("apiVersion", "kind", "metadata")) if kind in _WITH_GROUP else None
    return _Known(reduced["metadata"].get("uid"), hash(canonical(essence)), heading, marks)


class RecordingFile:
    """A recording that is open for appending, from any thread. Each line reaches the system at once.

    Args:
        path: A new file, or a recording to continue.
        cluster: What identifies the cluster, if that is known.
        annotations: The annotations to keep in addition to the allow-list.

    Attributes:
        versions: By :func:`name_of` a kind, the resource version up to which the file is complete.
        interrupted: When the earlier recorder was last up to date; None for a new file.
        counts: The lines written since the file was opened, by kind.

    Raises:
        InputError: The file is something else, is in use, has another cluster, or cannot be written.
    """

    def __init__(self, path: Path, cluster: str | None, annotations: Sequence[str] = ()) -> None:
        self.path = path
        self._annotations = annotations
        self.versions: dict[str, str] = {}
        self.interrupted: float | None = None
        self.counts: Counter[str] = Counter()
        self._objects: defaultdict[str, dict[Key, _Known]] = defaultdict(dict)
        self._lock = threading.RLock()
        try:
            self._file = open(path, "a+b", buffering=0, opener=partial(os.open, mode=_PRIVATE))  # noqa: SIM115
        except OSError as error:
            raise InputError(f"cannot be written: {error.strerror}", where=str(path)) from None
        try:
            self._reserve()
            if self._file.seek(0, os.SEEK_END):
                self._resume(cluster)
            else:
                self._write(
                    {"format": VERSION, "type": "HEADER", "time": time.time(), "cluster": cluster, "jobs": True}
                )
            if path.is_file():  # one that existed has kept its mode
                with suppress(OSError):  # a file system without modes
                    path.chmod(_PRIVATE)
        except BaseException:
            self._file.close()
            raise

    def _reserve(self) -> None:
        if sys.platform != "win32":
            import fcntl

            with suppress(OSError):  # a file system without locks
                try:
                    fcntl.flock(self._file, fcntl.LOCK_EX | fcntl.LOCK_NB)
                except BlockingIOError:
                    hint = "stop it, or choose another file"
                    raise InputError("another recorder is writing to it", where=str(self.path), hint=hint) from None

    def _resume(self, cluster: str | None) -> None:
        """Read what the file knows, and remove a last line that is cut off."""
        self._file.seek(0)
        if self._file.read(1) != b"{":
            raise InputError("is not an uncompressed recording", where=str(self.path), hint="choose another file")
        is_torn = False
        for number, line in recorded_lines(self.path):
            if line is None:
                is_torn = True
                continue
            if cluster and line.get("cluster") not in (None, cluster):
                hint = "choose another file, or that cluster's --context"
                raise InputError("is the recording of another cluster", where=str(self.path), hint=hint)
            with reading_line(self.path, number):
                self._apply(line)
                self.interrupted = max(self.interrupted or 0, line["time"])
        end = self._file.seek(-1, os.SEEK_END)
        if is_torn:
            while (newline := self._block_before(end).rfind(b"\n")) < 0:
                end -= _BLOCK
            self._file.truncate(max(end - _BLOCK, 0) + newline + 1)
        elif self._file.read(1) != b"\n":
            self._file.write(b"\n")
        self._file.seek(0, os.SEEK_END)

    def _block_before(self, end: int) -> bytes:
        return self._file.read(end - self._file.seek(max(end - _BLOCK, 0)))

    def _apply(self, line: Json) -> None:
        self.versions |= line.get("versions", {})
        if found := line.get("object"):
            kind = GroupKind.of(found)
            if line["type"] == "DELETED":
                self._objects[name_of(kind)].pop(key_of(found), None)
            elif kind not in SUBMISSIONS or "spec" in found:  # a Job of version 0.5 has no spec, and is written again
                objects = self._objects[name_of(kind)]
                objects[key_of(found)] = _known(found, objects.get(key_of(found)))

    def _write(self, line: Json) -> None:
        data = json.dumps({**line, "time": round(line["time"], 6)}, separators=(",", ":")).encode() + b"\n"
        with self._lock:
            if self._file.closed:
                return
            try:
                while data:
                    data = data[self._file.write(data) :]
            except OSError as error:
                self._file.close()  # so that a partial line stays the last
                hint = "free some space, and run the same command to continue"
                raise InputError(f"cannot be written: {error.strerror}", where=str(self.path), hint=hint) from None
            self._apply(line)
            if "object" in line:
                self.counts[line["object"]["kind"]] += 1

    def change(self, change: str, manifest: Json, since: float) -> None:
        """Write a change from a watch or a LISTED object, if it matters to a trace.

        An earlier object of the same name is deleted first, as of ``since``.
        """
        group_kind = GroupKind.of(manifest)
        kind = name_of(group_kind)
        key = key_of(manifest)
        versions = {} if change == "LISTED" else {kind: manifest["metadata"]["resourceVersion"]}
        with self._lock:
            known = self._objects[kind].get(key)
            if known is not None and known.uid != at(manifest, "metadata.uid"):
                self._vanish(kind, key, since)
                known = None
            if kind in ("Pod", "Node") or group_kind in _WITH_GROUP or is_needed(manifest):
                is_whole = known is None or (kind == "Pod" and marks_of(manifest) != known.marks)
                with keeping_annotations(self._annotations):
                    reduced = _reduced(manifest, is_whole=is_whole)
                if change == "DELETED" or _known(reduced, known) != known:
                    self._write({"type": change, "time": time.time(), "object": reduced, "versions": versions})
            self.versions |= versions

    def keep_only(self, kind: str, listed: Container[Key], since: float) -> None:
        """Delete the objects that a complete list lacks, as of ``since``, when they were last known to exist."""
        with self._lock:
            for key in [key for key in self._objects[kind] if key not in listed]:
                self._vanish(kind, key, since)

    def _vanish(self, kind: str, key: Key, since: float) -> None:
        known = self._objects[kind][key]
        meta = {"namespace": key[0], "name": key[1], "uid": known.uid}
        heading = known.heading or {"kind": kind, "metadata": picked(meta, meta)}
        self._write({"type": "DELETED", "time": since, "object": heading})

    def advance(self, kind: str, version: str) -> None:
        """Note that the file is complete up to a resource version; "" if the kind must be listed again."""
        with self._lock:
            self.versions[kind] = version

    def gap(self, since: float) -> None:
        """Write that changes between ``since`` and now may be missing or late."""
        self._write({"type": "GAP", "time": time.time(), "since": round(since, 6)})

    def mark(self) -> None:
        """Write that the recording is up to date, and flush it to the disk."""
        with self._lock:
            self._write({"type": "MARK", "time": time.time(), "versions": dict(self.versions)})
            with suppress(OSError, ValueError):
                os.fsync(self._file.fileno())

    def close(self) -> None:
        """Close the file. Later changes are ignored."""
        with self._lock:
            self._file.close()
