"""The cluster-autoscaler's loop (cluster-autoscaler/core/static_autoscaler.go)."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress

import numpy as np

from ksched.cluster.clock import Clock
from ksched.cluster.scaling_port import ScalingPort
from ksched.common.times import parse_go_duration
from ksched.features.autoscaling.cloud import Cloud
from ksched.features.autoscaling.cluster_autoscaler.scale_down import ScaleDown
from ksched.features.autoscaling.cluster_autoscaler.scale_up import Estimator, unschedulable_pods
from ksched.features.autoscaling.offerings import Offerings
from ksched.features.autoscaling.plugins import ScalingPlugins, best_of
from ksched.features.autoscaling.rounds import Rounds
from ksched.features.autoscaling.snapshot import ClusterSnapshot
from ksched.framework.plugin_record import PluginRecord
from ksched.runs.scaler_options.cluster_autoscaler import GPU_POD_BUFFER, POD_BUFFER, ClusterAutoscalerOptions
from ksched.sim.kernel import HOUR
from ksched.sim.streams import Streams
from ksched.tables import PodView

SCALE_UP_DELAY = "cluster-autoscaler.kubernetes.io/pod-scale-up-delay"
_BACKOFF_RESET = 3 * HOUR
"""Time after a group's last failure at which its backoff is reset."""
_UNLIMITED = 1000
"""Nodes that one scale-up may add."""


class ClusterAutoscaler:
    """The autoscaler, which adds nodes for pending pods and removes unneeded ones every ``scan_interval``."""

    def __init__(
        self,
        clock: Clock,
        port: ScalingPort,
        streams: Streams,
        snapshot: ClusterSnapshot,
        cloud: Cloud,
        options: ClusterAutoscalerOptions,
        implied: Sequence[PluginRecord],
    ) -> None:
        self._clock = clock
        self._kernel = clock.kernel
        self._streams = streams
        self._snapshot = snapshot
        self._cloud = cloud
        self._options = options
        self._backoff: dict[str, tuple[int, int]] = {}
        """End and duration of each group's backoff."""
        self._offerings = Offerings(snapshot, cloud)
        self.plugins = ScalingPlugins(clock, snapshot, cloud, self._offerings, implied)
        self._estimator = Estimator(snapshot, cloud, self._offerings)
        self.scale_down = ScaleDown(clock, port, snapshot, cloud, options, self.plugins)
        self._rounds = Rounds(clock.kernel, options.scan_interval, self._look)
        self.changed = self._rounds.changed

    @property
    def is_waiting(self) -> bool:
        """Whether pods may still get a node although none is ordered. Groups at maximum backoff do not count."""
        now, longest = self._kernel.now, self._options.max_node_group_backoff_duration
        comes_back = any(until > now and wait < longest for until, wait in self._backoff.values())
        return self._rounds.is_due or any(comes_back or self._helped_from(pod) > now for pod in self._to_help())

    def _look(self) -> int | None:
        now = self._kernel.now
        again = [self._give_up_late()]
        with self._snapshot.trying():
            for machine in self._cloud.upcoming():
                self._snapshot.add_new_node(self._cloud.node(machine.group, machine.name))
            self._take_off_expendable()
            pods = unschedulable_pods(self._snapshot, [*self._to_help(), *self.scale_down.take_off_drained()])
            again += [time for pod in pods if (time := self._helped_from(pod)) > now]
            pods = [pod for pod in pods if self._helped_from(pod) <= now]
            if pods and all(self._is_new(pod) for pod in pods):
                return now + self._options.scan_interval
            if pods and self._scale_up(pods):
                delay = self._options.scale_down_delay_after_add
                self.scale_down.quiet_until = max(self.scale_down.quiet_until, now + delay)
            elif pods:
                again += [until for until, _ in self._backoff.values() if until > now]
            if self._options.scale_down_enabled:
                again.append(self.scale_down.look())
        return min([time for time in again if time is not None], default=None)

    def _to_help(self) -> list[PodView]:
        """List the pending pods that may trigger a scale-up."""
        cutoff = self._options.expendable_pods_priority_cutoff
        return [pod for pod in self._snapshot.waiting() if pod.priority >= cutoff]

    def _take_off_expendable(self) -> None:
        """Leave expendable pods out of the simulation: they count neither as utilisation nor against other pods."""
        snapshot, cutoff = self._snapshot, self._options.expendable_pods_priority_cutoff
        for name in snapshot.table.index if snapshot.lowest_priority < cutoff else ():
            for pod in snapshot.pods_on(name):
                if pod.priority < cutoff:
                    snapshot.take_off(pod)

    def _helped_from(self, pod: PodView) -> int:
        """Return the time from which a pod may trigger a scale-up."""
        delay = self._options.new_pod_scale_up_delay
        if SCALE_UP_DELAY in pod.annotations:
            with suppress(ValueError):
                delay = max(delay, parse_go_duration(pod.annotations[SCALE_UP_DELAY]))
        return delay and self._clock.parse(pod.pod.metadata.creation_timestamp or "") + delay + 1

    def _is_new(self, pod: PodView) -> bool:
        age = self._kernel.now - self._clock.parse(pod.pod.metadata.creation_timestamp or "")
        return age < (POD_BUFFER if pod.gpu is None else GPU_POD_BUFFER)

    def _scale_up(self, pods: list[PodView]) -> bool:
        """Order nodes of the group with the best scores; False where none would help."""
        cloud, options = self._cloud, self._options
        node_count = self._snapshot.table.n
        most = min(_UNLIMITED, options.max_nodes_total - node_count) if options.max_nodes_total else _UNLIMITED
        now = self._kernel.now
        groups = [name for name in cloud.groups if cloud.headroom(name) and self._backoff.get(name, (0, 0))[0] <= now]
        found = list(self._estimator.options(groups, pods, most)) if most > 0 else []
        if not found:
            return False
        best = np.flatnonzero(best_of(self.plugins.score(pods, found, takes_first=False))).tolist()
        chosen = found[best[self._draw(len(best)) if len(best) > 1 else 0]]
        cloud.order(self._offerings.groups[chosen.row], chosen.nodes)
        return True

    def _draw(self, number: int) -> int:
        return int(self._streams.generator("cluster-autoscaler/expander").integers(number))

    def _give_up_late(self) -> int | None:
        """Cancel overdue nodes and back off their groups; return the next deadline."""
        now, options = self._kernel.now, self._options
        late = [one for one in self._cloud.upcoming() if one.ordered + options.max_node_provision_time <= now]
        for machine in late:
            self._cloud.release(machine.name)
        for group in dict.fromkeys(machine.group for machine in late):
            until, wait = self._backoff.get(group, (0, 0))
            if not wait or until - wait + _BACKOFF_RESET < now:
                wait = options.initial_node_group_backoff_duration
            elif until < now:  # nodes that were ordered together do not count one by one
                wait = min(2 * wait, options.max_node_group_backoff_duration)
            self._backoff[group] = (now + wait, wait)
        return min((one.ordered + options.max_node_provision_time for one in self._cloud.upcoming()), default=None)
