"""Kueue's configuration in a history: the last state of each object, in a form that the plugin Kueue can replay.

The plugin refuses what it does not model. Nobody can edit a history, so here such parts are replaced, with a warning.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Mapping
from copy import deepcopy
from typing import TYPE_CHECKING, Any, NamedTuple, Protocol

from ksched.common import nouns
from ksched.objects.kueue_labels import QUEUE_NAME
from ksched.objects.unmodelled import KUEUE_GROUP
from ksched.traces.kubernetes.queue_lifetimes import TIMED_KINDS, QueueLifetimes, queue_name, set_absences
from ksched.traces.kubernetes.queue_structure import check_structure
from ksched.traces.kubernetes.reduction import Json, at, picked, reduced_object

if TYPE_CHECKING:
    import pandas as pd

_VERSION = f"{KUEUE_GROUP}/v1beta2"
"""The plugin reads the fields of every version under this one."""
_UNLIMITED = "ksched-unlimited"
_NO_CHECKS = "admission checks are not modelled, so jobs start as soon as they have quota"
_UNMODELLED = {
    "admissionChecks": _NO_CHECKS,
    "admissionChecksStrategy": _NO_CHECKS,
    "admissionScope": "admission fair sharing is not modelled, so jobs are admitted by priority and age",
    "concurrentAdmissionPolicy": "concurrent admission is not modelled, so jobs stay in their first flavor",
}
_HINT = (
    f"let `ksched record` get, list and watch the resources of {KUEUE_GROUP}, give an audit log a snapshot with "
    "--initial, or name a file of manifests in the argument 'file' of the plugin Kueue"
)
_NAMED = 3
HANDOVER = "ksched.dev/handover-s"
"""The annotation of a trace's ClusterQueues that has :attr:`QueueUse.handover_s`."""
_MIN_HANDOVERS = 10
_MAX_HANDOVER_S = 5
"""Jobs that typically start later than this after another's end have waited for something else."""


class QueueUse(NamedTuple):
    """What the jobs of a history show of its queues."""

    has_run: Mapping[str, bool]
    """For each LocalQueue that a job names, as ``namespace/name``, whether any of its jobs has run."""
    handover_s: float = 0
    """The median time from the end of a pod to the start of a job that waited in its queue; 0 if it is unknown."""
    first_submit: float = 0
    """The Unix time at which the first job entered a queue."""

    @classmethod
    def of(cls, jobs: pd.DataFrame) -> QueueUse:
        """Read a job table with one row for each pod."""
        if "labels" not in jobs or "queue" not in jobs:
            return cls({})
        queued = jobs[jobs["labels"].str.contains(QUEUE_NAME, regex=False)]
        pods = queued.reindex(columns=["submit", "start", "end"]).astype(float)
        pods = pods.assign(job=queued["job"], queue=queued["tenant"] + "/" + queued["queue"])
        started = pods.dropna(subset="start")
        has_run = dict.fromkeys(pods["queue"], False) | dict.fromkeys(started["queue"], True)
        return cls(has_run, _handover_s(started), pods["submit"].min())


def _handover_s(pods: pd.DataFrame) -> float:
    import pandas as pd  # workers import this module, and need no pandas

    waited = pods[pods["start"] - pods["submit"] > _MAX_HANDOVER_S].sort_values("start").drop_duplicates("job")
    ends = pods[["queue", "end"]].dropna().sort_values("end")
    pairs = pd.merge_asof(waited[["queue", "start"]], ends, left_on="start", right_on="end", by="queue")
    gaps = (pairs["start"] - pairs["end"]).dropna()
    if len(gaps) < _MIN_HANDOVERS or gaps.median() > _MAX_HANDOVER_S:
        return 0
    return round(float(gaps.median()), 1)


class _Warn(Protocol):
    def __call__(self, kind: str, text: str, *, count: int, names: list[str], hint: str) -> None: ...


class QueueConfiguration:
    """Collects the states of Kueue's queues, flavors, priority classes, cohorts and topologies."""

    def __init__(self) -> None:
        self._objects: defaultdict[str, dict[str, Json]] = defaultdict(dict)
        """By kind and name. The name of a LocalQueue includes its namespace."""
        self._changed: set[str] = set()
        self.lifetimes = QueueLifetimes()

    def add(self, manifest: Mapping[str, Any]) -> None:
        """Add or replace an object. A queue is stopped only if it was in all its states."""
        kind = manifest["kind"]
        name = queue_name(manifest)
        check_structure(manifest, f"{kind} {name}")
        new = _blank(kind, name) | picked(reduced_object(manifest), ("spec", "value", "status"))
        spec = new["spec"]
        for former in ("cohort", "parent"):  # their names before v1beta2
            if value := spec.pop(former, None):
                spec[f"{former}Name"] = value
        if spec.get("stopPolicy") == "None":
            del spec["stopPolicy"]
        if (old := self._objects[kind].get(name)) is not None:
            if (old["spec"], old.get("value")) != (spec, new.get("value")):
                self._changed.add(f"{kind} {name}")
            if "stopPolicy" not in old["spec"]:
                spec.pop("stopPolicy", None)
        self._objects[kind][name] = new

    def every(self, kind: str) -> list[Json]:
        """List the objects of a kind, as they were recorded."""
        return list(self._objects.get(kind, {}).values())

    def replayable(self, use: QueueUse, warn: _Warn, epoch_unix_us: int | None = None) -> list[Json]:
        """List the objects for a trace; none if they would limit no job.

        Args:
            use: What the jobs show.
            warn: Receives what is missing, has changed or is not modelled.
            epoch_unix_us: The zero of the trace's clock.
        """
        used = use.has_run
        objects = _Objects(deepcopy(self._objects), warn)
        text = "LocalQueues or their ClusterQueues are missing or empty, so their jobs wait for no quota"
        if not any(map(objects.has_quota, used)):
            objects.warn("missing-kind", text, used, _HINT)
            return []
        # A queue that never admitted a job may not have existed in the cluster either.
        unknown = [name for name, has_run in used.items() if has_run and not objects.has_quota(name)]
        objects.warn("missing-kind", text, unknown, _HINT)
        text = "Kueue's configuration changed during the history, but its last state applies throughout"
        objects.warn("changed-quota", text, self._changed)
        objects.note_absences(self.lifetimes, use.first_submit, (epoch_unix_us or 0) / 1e6)
        objects.drop_unmodelled()
        objects.flatten_cohorts()
        objects.add_missing_flavors()
        if unknown:
            objects.add_unlimited(unknown)
        if use.handover_s:
            objects.note_handover(use.handover_s)
        return objects.listed()


def _blank(kind: str, name: str) -> Json:
    namespace, _, name = name.rpartition("/")
    metadata = {"name": name, "namespace": namespace}
    return {"apiVersion": _VERSION, "kind": kind, "metadata": picked(metadata, metadata), "spec": {}}


def _flavors(obj: Json) -> list[Json]:
    return [flavor for group in obj["spec"].get("resourceGroups", ()) for flavor in group.get("flavors", ())]


class _Objects:
    """A copy of the configuration, while it is adapted."""

    def __init__(self, objects: defaultdict[str, dict[str, Json]], warn: _Warn) -> None:
        self._objects = objects
        self._warn = warn
        # A queue without quota admits nothing, like one that does not exist.
        self._queues = {name: queue for name, queue in objects["ClusterQueue"].items() if _flavors(queue)}
        objects["ClusterQueue"] = self._queues

    def warn(self, kind: str, text: str, concerned: Iterable[str], hint: str = "") -> None:
        if names := sorted(concerned):
            self._warn(kind, f"{text} ({nouns.first_of(names, _NAMED)})", count=len(names), names=names, hint=hint)

    def has_quota(self, local_queue: str) -> bool:
        return at(self._objects["LocalQueue"].get(local_queue), "spec.clusterQueue") in self._queues

    def _put(self, kind: str, name: str, spec: Json) -> None:
        self._objects[kind][name] = _blank(kind, name) | {"spec": spec}

    def note_absences(self, lifetimes: QueueLifetimes, since: float, zero: float) -> None:
        absent = []
        for kind in TIMED_KINDS:
            for name, queue in self._objects[kind].items():
                if times := lifetimes.absences(kind, name, since):
                    set_absences(queue, (time - zero for time in times))
                    absent.append(f"{kind} {name}")
        text = "queues were created or deleted: they admit jobs and lend quota only while they exist"
        self.warn("changed-quota", text, absent)

    def drop_unmodelled(self) -> None:
        for field, text in _UNMODELLED.items():
            users = []
            for name, queue in self._queues.items():
                value = queue["spec"].pop(field, None)
                if value and value != {"admissionMode": "NoAdmissionFairSharing"}:
                    users.append(f"ClusterQueue {name}")
            self.warn("unmodelled-queueing", text, users)

    def flatten_cohorts(self) -> None:
        """Move queues to the root of their tree. The quota of an inner cohort becomes a queue that only lends."""
        cohorts = self._objects["Cohort"]
        parents = {name: parent for name, cohort in cohorts.items() if (parent := at(cohort, "spec.parentName"))}
        text = "nested cohorts are not modelled, so the queues of a tree borrow as equals, without its cohorts' limits"
        self.warn("unmodelled-queueing", text, (f"Cohort {name}" for name in parents))
        for name in parents:
            cohort = cohorts.pop(name)
            for flavor in _flavors(cohort):
                flavor["resources"] = [picked(quota, ("name", "nominalQuota")) for quota in flavor.get("resources", ())]
            if _flavors(cohort):
                spec = {"cohortName": name, "resourceGroups": cohort["spec"]["resourceGroups"]}
                self._put("ClusterQueue", f"ksched-cohort-{name}", spec)
                self._queues[f"ksched-cohort-{name}"]["metadata"] |= picked(cohort["metadata"], ["annotations"])
        for queue in self._queues.values():
            spec = queue["spec"]
            for _ in parents:  # the api-server accepts a cycle
                if spec.get("cohortName") not in parents:
                    break
                spec["cohortName"] = parents[spec["cohortName"]]

    def add_missing_flavors(self) -> None:
        used = {flavor.get("name", "") for queue in self._queues.values() for flavor in _flavors(queue)}
        missing = used - self._objects["ResourceFlavor"].keys()
        self.warn("missing-kind", "ResourceFlavors are missing, so their quota is valid on any node", missing, _HINT)
        for name in missing:
            self._put("ResourceFlavor", name, {})

    def add_unlimited(self, local_queues: Iterable[str]) -> None:
        flavor = {"name": _UNLIMITED, "resources": [{"name": "pods", "nominalQuota": "1G"}]}
        self._put("ResourceFlavor", _UNLIMITED, {})
        self._put("ClusterQueue", _UNLIMITED, {"resourceGroups": [{"flavors": [flavor]}]})
        for name in local_queues:
            self._put("LocalQueue", name, {"clusterQueue": _UNLIMITED})

    def note_handover(self, seconds: float) -> None:
        for queue in self._queues.values():
            queue["metadata"].setdefault("annotations", {})[HANDOVER] = str(seconds)

    def listed(self) -> list[Json]:
        return [self._objects[kind][name] for kind in sorted(self._objects) for name in sorted(self._objects[kind])]
