"""Create pod groups for a trace's gangs (Kubernetes 1.35 and later), and record the table ``groups``."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Sequence
from dataclasses import replace

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc

from ksched.cluster.cluster import Cluster
from ksched.cluster.scheduler.attempt import Attempt
from ksched.cluster.scheduler.scheduler import Scheduler
from ksched.common.warning_record import Rank, WarningRecord
from ksched.objects import KubeObject, PodSchedulingGroup, PodSpec, WorkloadReference
from ksched.objects.apis.pod_groups import gang_of, workload_of
from ksched.objects.wellknown import GANG, GANG_MIN
from ksched.runs.feature import Feature
from ksched.runs.recording.columns import NEVER
from ksched.runs.recording.pod_log import Ints, PodLog
from ksched.runs.recording.recorder import Recorder
from ksched.runs.source import Source
from ksched.traces import Trace
from ksched.traces.replaying.pod_metadata import gang_count
from ksched.traces.replaying.pod_templates import pods_of, with_pods
from ksched.traces.replaying.replay import Arrival, Replay
from ksched.traces.replaying.specs import object_names
from ksched.traces.trace import column

_GROUP = "pods"
"""Name of the only group in each Workload."""


class GangsFeature(Feature[None]):
    """Takes part in every replay in which the pods of a gang arrive together."""

    @property
    def is_enabled(self) -> bool:
        return self.setup.replay is not None and self.setup.replay["mode"] != "inflate"

    def needs_full_model(self) -> str | None:
        return None

    def leaves_table_loop(self) -> str | None:
        return None

    def attach(self, cluster: Cluster) -> None:
        self._count = gang_count(self.setup.trace())
        self._scheduler: Scheduler = cluster.scheduler

    def transform(self, source: Source) -> Source:
        if self._scheduler.objects.pod_groups is None:
            return source
        assert source.replay is not None and self.setup.scheduler is not None
        standalone = self.setup.scheduler.kubernetes.features.pod_groups
        return source._replace(replay=with_pod_groups(source.replay, standalone=standalone))

    def record(self, cluster: Cluster, recorder: Recorder) -> None:
        is_logged = self._count and self.setup.is_timed
        self._log = GroupLog(self.setup.trace(), cluster.schedulers, recorder.pods) if is_logged else None

    def warnings(self, end_ns: int) -> Sequence[WarningRecord]:
        if not self._count or any(framework.permits for framework in self._scheduler.frameworks.values()):
            return ()
        gangs = "1 workload is a gang" if self._count == 1 else f"{self._count:,} workloads are gangs"
        if not self._scheduler.state.dispatcher.takes_pods:
            text = (
                f"{gangs} (gang_min). Modelled policies keep gangs whole unless they disable Coscheduling; an external "
                "scheduler does so only if it reads ksched's gang annotations"
            )
        else:
            text = (
                f"{gangs} (gang_min), but pods start one by one: the policy has no Permit plugin such as Coscheduling"
            )
        return [WarningRecord("split-gangs", text, rank=Rank.DECISIVE)]

    def tables(self, end_ns: int) -> dict[str, pa.Table]:
        return {} if self._log is None else {"groups": self._log.to_arrow(end_ns // 1000)}


FEATURE = GangsFeature


def with_pod_groups(replay: Replay, *, standalone: bool) -> Replay:
    """Assign each gang's pods to a group that arrives with the first of them.

    ``standalone``: a PodGroup, as since v1.36, else one inside a Workload. A run iterates over its replay once.
    """
    created: set[str] = set()

    def changed(arrival: Arrival) -> Arrival:
        pod_annotations = pods_of(arrival.objects[0]).metadata.annotations
        name = pod_annotations.get(GANG)
        if name is None:
            return arrival
        reference: dict[str, object]
        if standalone:
            reference = {"scheduling_group": PodSchedulingGroup(pod_group_name=name)}
        else:
            reference = {"workload_ref": WorkloadReference(name=name, pod_group=_GROUP)}
        specs: dict[int, PodSpec] = {}  # pods of one template keep sharing their spec

        def with_reference(spec: PodSpec) -> PodSpec:
            return specs.setdefault(id(spec), spec.replaced(**reference))

        objects = [with_pods(obj, lambda pod: {"spec": with_reference(pod.spec)}) for obj in arrival.objects]
        groups: tuple[KubeObject, ...] = ()
        if name not in created:
            created.add(name)
            least = int(pod_annotations[GANG_MIN])
            group = gang_of(name, least) if standalone else workload_of(name, _GROUP, least)
            if objects[0].namespace is not None:  # the pods of a cluster's history keep their namespace
                group = group.replaced(metadata=group.metadata.replaced(namespace=objects[0].namespace))
            groups = (group,)
        return replace(arrival, objects=tuple(objects), groups=groups)

    return replay.changed(changed)


_LATER = np.iinfo(np.int64).max
"""A sort key that puts missing times last."""


class GroupLog:
    """One row for each workload whose pods start together, from the table of pods and what Permit held."""

    def __init__(self, trace: Trace, schedulers: Iterable[Scheduler], pods: PodLog) -> None:
        workloads = trace.workloads
        least = column(workloads, "gang_min")
        rows = (least > 1).nonzero()[0]
        self._names = object_names(trace).take(rows).to_pylist()
        self._least: Ints = least[rows].astype(np.int64)
        self._pods = pods
        self._held_ns: Counter[str] = Counter()
        self._in_vain: Counter[str] = Counter()
        self._in_vain_ns: Counter[str] = Counter()
        for scheduler in schedulers:
            scheduler.state.held.on_release.append(self._released)

    def _released(self, attempt: Attempt, held_ns: int, allowed: bool) -> None:
        workload = attempt.pod.workload
        self._held_ns[workload] += held_ns
        if not allowed:
            self._in_vain[workload] += 1
            self._in_vain_ns[workload] += held_ns

    def to_arrow(self, end_us: int) -> pa.Table:
        """Build the table ``groups`` of a finished run, omitting gangs that never arrived."""
        pods = self._pods.first_incarnations()
        code = pc.fill_null(pc.index_in(pods.workload, pa.array(self._names, pa.string())), NEVER)
        code = np.asarray(code.combine_chunks() if isinstance(code, pa.ChunkedArray) else code).astype(np.int64)
        of_gangs = (code != NEVER) & pods.first
        code = code[of_gangs]
        came, size = np.unique(code, return_counts=True)
        begins = np.cumsum(size) - size
        # A trace may ask for more pods than a replay creates.
        last = begins + np.minimum(self._least[came], size) - 1

        def in_order(times: Ints) -> Ints:
            times = np.where(times == NEVER, _LATER, times)[of_gangs]
            return np.asarray(times[np.lexsort((times, code))])

        created, bound, running = in_order(pods.created), in_order(pods.bound), in_order(pods.running)
        complete = np.minimum(bound[last], end_us)
        had_node = np.minimum(in_order(pods.bound), end_us)
        left = np.where(pods.left == NEVER, end_us, pods.left)[of_gangs]
        left = left[np.lexsort((np.where(pods.bound == NEVER, _LATER, pods.bound)[of_gangs], code))]
        idle = np.maximum(np.minimum(np.repeat(complete, size), left) - had_node, 0)
        names = [self._names[number] for number in came.tolist()]
        held = np.array([self._held_ns[name] for name in names], dtype=np.int64) // 1000
        attempts = np.maximum.reduceat(pods.attempts[of_gangs][np.argsort(code, kind="stable")], begins)
        return pa.table(
            {
                "workload": pa.array(names, pa.string()),
                "gang_min": pa.array(self._least[came], pa.int32()),
                "pods": pa.array(size, pa.int32()),
                "t_create_us": _times(created[begins]),
                "t_first_node_us": _times(bound[begins]),
                "t_complete_us": _times(bound[last]),
                "t_first_start_us": _times(running[begins]),
                "t_start_us": _times(running[last]),
                "attempts": pa.array(attempts, pa.int32()),
                "held_in_vain": pa.array([self._in_vain[name] for name in names], pa.int32()),
                "held_in_vain_us": pa.array([self._in_vain_ns[name] // 1000 for name in names], pa.int64()),
                "idle_us": pa.array(held + np.add.reduceat(idle, begins), pa.int64()),
            }
        )


def _times(values: Ints) -> pa.Array:
    return pa.array(values, mask=values == _LATER)
