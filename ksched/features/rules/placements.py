"""Record the table ``violations``: the pods that were bound where the workload does not allow them.

A placement is checked when its scheduler reserves the node, against what that scheduler knows. A stale cache or a race
between schedulers is therefore never blamed on the policy.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from dataclasses import replace
from functools import cache, partial

import numpy as np
import pyarrow as pa

from ksched.cluster.scheduler.scheduler import Scheduler
from ksched.common.accounting.names import CONSTRAINTS, GANGS, GPU_DEVICES, TOPOLOGY
from ksched.framework import Framework, load_configuration
from ksched.framework.configure import registry
from ksched.framework.configure.profile import Enabled, Profile
from ksched.objects import gpu_request
from ksched.objects.kueue_labels import REQUIRED_TOPOLOGY
from ksched.objects.node_labels import topology_label
from ksched.runs.feature import Setup
from ksched.runs.recording.pod_log import PodLog
from ksched.runs.replay_options import claims_gpus
from ksched.tables import WHOLE, NodeTable, PodView
from ksched.traces.replaying.pod_metadata import gang_count, has_pod_key, node_limits
from ksched.traces.replaying.specs import shapes_of

Devices = tuple[int, ...]
Check = Callable[[PodView, int, Devices], str | None]
"""Returns why a pod may not have the node of a row with these GPU devices, or None if it may."""

_POINTS = ("preFilter", "filter")
_SCHEMA = pa.schema({"t_us": pa.int64()} | dict.fromkeys(("pod", "node", "rule", "reason"), pa.string()))


class ViolationLog:
    """Checks the placements of all schedulers. It costs nothing where no rule can be broken."""

    def __init__(self, setup: Setup, schedulers: Iterable[Scheduler], pods: PodLog) -> None:
        assert setup.replay is not None
        self._pods = pods
        self._broken: dict[int, tuple[str, dict[str, str]]] = {}
        """By row of the pod: its name, and a reason for each rule that its latest reservation breaks."""
        self._gangs: dict[tuple[str, str], dict[int, PodView]] = {}
        """The members of a snapshot's gangs by row. A timed replay has the table ``groups`` instead."""
        if setup.replay["mode"] == "snapshot" and gang_count(setup.trace()):
            pods.on_add.append(self._added)
        for scheduler in schedulers:
            if checks := _checks(setup, scheduler):
                scheduler.cache.table.on_reserve = partial(self._reserved, checks)

    def _added(self, pod: PodView) -> None:
        if pod.gang is not None and (number := self._pods.row(pod.uid)) is not None:
            self._gangs.setdefault(pod.start_unit, {})[number] = pod

    def _reserved(self, checks: Mapping[str, Check], pod: PodView, row: int, devices: Devices) -> None:
        number = self._pods.row(pod.uid)
        if number is None:
            return
        reasons = {rule: reason for rule, check in checks.items() if (reason := check(pod, row, devices))}
        if reasons:
            self._broken[number] = (pod.key, reasons)
        else:
            self._broken.pop(number, None)

    def _check_gangs(self) -> None:
        for members in self._gangs.values():
            bound = sum(self._pods.binding(number) is not None for number in members)
            for number, pod in members.items():
                if bound < pod.gang_min:
                    _, reasons = self._broken.setdefault(number, (pod.key, {}))
                    reasons[GANGS] = f"its gang has {bound} of {pod.gang_min} pods"

    def tables(self) -> dict[str, pa.Table]:
        """Build the table, unless it is empty. A reservation that led to no binding does not count."""
        self._check_gangs()
        rows = []
        for number, (pod, reasons) in sorted(self._broken.items()):
            if binding := self._pods.binding(number):
                t_us, node = binding
                for rule, reason in reasons.items():
                    rows.append({"t_us": t_us, "pod": pod, "node": node, "rule": rule, "reason": reason})
        return {"violations": pa.Table.from_pylist(rows, _SCHEMA)} if rows else {}


def _checks(setup: Setup, scheduler: Scheduler) -> dict[str, Check]:
    """Return a check for each rule that this policy could break on this trace."""
    assert setup.replay is not None
    trace = setup.trace()
    table = scheduler.cache.table
    checks: dict[str, Check] = {}
    omitted = _omitted_filters(setup)
    if omitted.points["filter"]:
        checks[CONSTRAINTS] = partial(_rejection, Framework(omitted, table, objects=scheduler.objects))
    has_shares = any(gpu and gpu.milli < WHOLE for gpu in map(gpu_request, shapes_of(trace).templates()))
    if has_shares and not claims_gpus(setup.replay):
        checks[GPU_DEVICES] = partial(_device_shortage, table)
    if has_pod_key(trace, REQUIRED_TOPOLOGY):
        checks[TOPOLOGY] = _Domains(table)
    return checks


@cache
def _default_profile(kubernetes: str) -> Profile:
    (profile,) = load_configuration({}, kubernetes=kubernetes).profiles
    return profile


def _omitted_filters(setup: Setup) -> Profile:
    """Return a profile of the default filters that the policy has removed, replaced or told to ignore resources."""
    assert setup.scheduler is not None
    default = _default_profile(setup.scheduler.kubernetes.name)
    required = {point: default.points[point] for point in _POINTS}
    if node_limits(setup.trace()).any():
        apart = Enabled(registry.find("OnePodPerNode"))
        required = {point: (*entries, apart) for point, entries in required.items()}
    omitted = {
        entry.plugin.name
        for profile in setup.scheduler.profiles
        for point in _POINTS
        for entry in required[point]
        if not _applies(profile, point, entry)
    }
    points: dict[str, tuple[Enabled, ...]] = dict.fromkeys(default.points, ())
    points["queueSort"] = default.points["queueSort"]
    for point in _POINTS:
        points[point] = tuple(entry for entry in required[point] if entry.plugin.name in omitted)
    return replace(default, points=points)


def _applies(profile: Profile, point: str, required: Enabled) -> bool:
    args = profile.args.get(required.plugin.name, {})
    ignores_resources = any(value for key, value in args.items() if "ignored" in key)
    return not ignores_resources and any(entry.plugin.cls is required.plugin.cls for entry in profile.points[point])


def _rejection(framework: Framework, pod: PodView, row: int, devices: Devices) -> str | None:
    evaluation = framework.evaluation(pod, framework.new_cycle(pod))
    status = evaluation.pre_filter().status
    if status is not None:
        return f"rejected by {status.plugin}"
    filtered = evaluation.filter(np.array([row], dtype=np.intp))
    if filtered.count:
        return None
    return f"rejected by {framework.verdicts[int(filtered.first[0])].plugin}"


def _device_shortage(table: NodeTable, pod: PodView, row: int, devices: Devices) -> str | None:
    if pod.gpu is None:
        return None
    free = table.devices.free_on(row)
    fitting = {device for device in devices if 0 <= device < len(free) and free[device] >= pod.gpu.milli}
    return "GpuShare would reject it" if len(fitting) < pod.gpu.count else None


class _Domains:
    """Checks that a gang which requires a topology level stays in one of its domains."""

    def __init__(self, table: NodeTable) -> None:
        self._table = table
        self._members: dict[tuple[str, str], dict[str, str | None]] = {}
        """By gang and uid, the domain of each pod's latest reservation."""

    def __call__(self, pod: PodView, row: int, devices: Devices) -> str | None:
        level = pod.annotations.get(REQUIRED_TOPOLOGY) or pod.labels.get(REQUIRED_TOPOLOGY)
        if level is None or pod.gang is None:
            return None
        labels = self._table.nodes[row].metadata.labels
        domain = labels.get(topology_label(level, labels))
        members = self._members.setdefault(pod.start_unit, {})
        members[pod.uid] = domain
        if any(other != domain and self._stays(uid) for uid, other in members.items()):
            return f"its gang runs in another {level}"
        return None

    def _stays(self, uid: str) -> bool:
        node = self._table.node_of(uid)
        if node is None or node not in self._table.index:
            return False
        return any(placed.pod.uid == uid and not placed.pod.is_leaving for placed in self._table.pods_on(node))
