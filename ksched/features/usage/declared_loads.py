"""Show plugins the load that the annotations of workloads declare, in place of their pods' own demand."""

from __future__ import annotations

from typing import Any

from ksched.cluster.apiserver.cacher import DELETED, WatchEvent
from ksched.cluster.cluster import Cluster
from ksched.cluster.controllers.apps.scaling import LOADED_KINDS, has_load, pod_loads
from ksched.cluster.kubelet.execution.cpu_shares import cpu_usage
from ksched.cluster.kubelet.execution.usage import Demand, Load, Replica, Usage
from ksched.cluster.priorities import LOAD
from ksched.objects import CPU, Pod
from ksched.tables import PodView


class _Mirror:
    """Copies the stays of one resource from the ``demanded`` log to the ``shown`` one, unless their pod has a load."""

    def __init__(self, demanded: Load, shown: Load) -> None:
        self._demanded = demanded
        self._shown = shown
        self._demands: dict[str, dict[int, Demand]] = {}
        """By pod uid, the open stays of the demanded log."""
        self._copies: dict[int, int] = {}
        self._loads: dict[str, dict[str, int]] = {}
        self._load_rows: dict[str, list[int]] = {}
        demanded.follower = self

    def opened(self, row: int, demand: Demand) -> None:
        uid = self._demanded.replicas[row].uid
        self._demands.setdefault(uid, {})[row] = demand
        if uid not in self._loads:
            self._copy(row, demand)

    def closed(self, row: int) -> None:
        uid = self._demanded.replicas[row].uid
        del self._demands[uid][row]
        if not self._demands[uid]:
            del self._demands[uid]
        if row in self._copies:
            self._end(self._copies.pop(row))

    def show(self, loads: dict[str, dict[str, int]], replicas: dict[str, Replica]) -> None:
        """Replace the loads, which are given by pod uid and container."""
        for uid in self._loads | loads:
            if loads.get(uid) == self._loads.get(uid):
                continue
            own = self._demands.get(uid, {})
            copies = [self._copies.pop(row) for row in own if row in self._copies]
            for row in (*copies, *self._load_rows.pop(uid, ())):
                self._end(row)
            if uid in loads:
                constant = self._shown.stays.table.constant
                demands = [Demand(constant(amount), container=name) for name, amount in loads[uid].items()]
                self._load_rows[uid] = [
                    self._shown.log(replicas[uid].node, replicas[uid], demand) for demand in demands
                ]
            else:
                for row, demand in own.items():
                    self._copy(row, demand)
        self._loads = loads

    def _copy(self, row: int, demand: Demand) -> None:
        stays = self._demanded.stays
        demand = demand._replace(position=stays.position_at(row, self._shown.kernel.now))
        replica = self._demanded.replicas[row]
        self._copies[row] = self._shown.log(replica.node, replica, demand, stays.pace_of(row))

    def _end(self, row: int) -> None:
        self._shown.stays.end[row] = self._shown.kernel.now


class DeclaredLoads:
    """Keeps a second log of usage, which is ``shown`` to plugins. Kubelets act only on the first."""

    def __init__(self, cluster: Cluster, usage: Usage) -> None:
        self.shown = Usage(cluster.kernel, usage.source)
        self.shown.kills = usage.kills
        self._mirrors = {name: _Mirror(load, self.shown.loads[name]) for name, load in usage.loads.items()}
        self._workloads: dict[str, Any] = {}
        self._pods: dict[str, Pod] = {}
        self._is_due = False
        cluster.api.observe(Pod, self._pod_changed)
        for kind in LOADED_KINDS:
            cluster.api.observe(kind, self._workload_changed)

    def _pod_changed(self, event: WatchEvent) -> None:
        uid = event.object.metadata.uid
        if event.type == DELETED:
            self._pods.pop(uid, None)
        elif event.object.spec.node_name:
            self._pods[uid] = event.object
        if self._workloads:
            self._update_soon()

    def _workload_changed(self, event: WatchEvent) -> None:
        uid = event.object.metadata.uid
        if event.type != DELETED and has_load(event.object):
            self._workloads[uid] = event.object
            self._update_soon()
        elif self._workloads.pop(uid, None) is not None:
            self._update_soon()

    def _update_soon(self) -> None:
        if not self._is_due:
            self._is_due = True
            self.shown.kernel.call_later(0, self._update, priority=LOAD)

    def _update(self) -> None:
        self._is_due = False
        for resource, mirror in self._mirrors.items():
            loads = pod_loads(self._workloads.values(), list(self._pods.values()), resource)
            pods = {uid: self._pods[uid] for uid in loads}
            if resource == CPU:  # limits throttle it
                amounts = cpu_usage({uid: (pods[uid].spec, load) for uid, load in loads.items()}, None)
            else:
                amounts = {uid: {name: milli // 1000 for name, milli in load.items()} for uid, load in loads.items()}
            replica = self.shown.source.replica
            mirror.show(amounts, {uid: replica(PodView(pod), pod.spec.node_name or "") for uid, pod in pods.items()})
