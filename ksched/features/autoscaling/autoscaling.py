"""Assemble the components that ``autoscaling:`` configures, and warn of pod annotations that they do not act on."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence

from ksched.cluster.clock import Clock
from ksched.cluster.scaling_port import ScalingPort
from ksched.common.times import parse_go_duration
from ksched.features.autoscaling.cloud import Cloud
from ksched.features.autoscaling.cluster_autoscaler.autoscaler import SCALE_UP_DELAY, ClusterAutoscaler
from ksched.features.autoscaling.descheduler.descheduler import Descheduler, Strategy
from ksched.features.autoscaling.descheduler.options import DeschedulerOptions
from ksched.features.autoscaling.fleet import Fleet
from ksched.features.autoscaling.karpenter.karpenter import Karpenter
from ksched.features.autoscaling.snapshot import ClusterSnapshot
from ksched.framework import SchedulerConfiguration
from ksched.framework.jobs.node_limits import Labels
from ksched.framework.plugin_record import PluginRecord
from ksched.objects.core.pod import Pod
from ksched.objects.kueue_labels import POD_SET
from ksched.objects.protection import DO_NOT_DISRUPT, SAFE_TO_EVICT, SAFE_VOLUMES
from ksched.runs.scaler_options.karpenter import KarpenterOptions
from ksched.sim.streams import Streams
from ksched.tables.node_table import Metrics


class Autoscaling:
    """Node groups, their autoscaler and the descheduler.

    ``connect`` opens the port of a component. ``configuration`` is the scheduler's, whose filters decide whether a pod
    fits. ``implied`` are the plugins that the autoscaler's settings stand for, and ``strategies`` the descheduler's.
    For ``required_labels``, see :class:`ClusterSnapshot`.
    """

    def __init__(
        self,
        connect: Callable[[str], ScalingPort],
        clock: Clock,
        streams: Streams,
        fleet: Fleet,
        configuration: SchedulerConfiguration,
        implied: Sequence[PluginRecord],
        descheduler: DeschedulerOptions | None,
        strategies: Sequence[Strategy] = (),
        required_labels: Callable[[str], Labels] = lambda uid: (),
    ) -> None:
        self.cloud = Cloud(clock.kernel, connect("cloud-controller-manager"), streams, fleet.groups, fleet.shapes)
        self.scaler: ClusterAutoscaler | Karpenter | None = None
        self.warnings: dict[str, None] = {}
        self._snapshots: list[ClusterSnapshot] = []
        if fleet.scaler is not None:
            kind = fleet.scaler.kind
            port = connect(kind)
            snapshot = ClusterSnapshot(
                port, configuration, seed=streams.seed, on_change=self._changed, required_labels=required_labels
            )
            self._snapshots.append(snapshot)
            snapshot.on_new_pod.append(lambda pod: self.warnings.update(dict.fromkeys(ignored_annotations(pod, kind))))
            if any(plugin.job_stage == "topology" for plugin in configuration.declarations):
                snapshot.on_new_pod.append(lambda pod: self.warnings.update(dict.fromkeys(unplanned_levels(pod))))
            if isinstance(fleet.scaler, KarpenterOptions):
                self.scaler = Karpenter(clock, port, snapshot, self.cloud, fleet, implied, streams.seed)
            else:
                self.scaler = ClusterAutoscaler(clock, port, streams, snapshot, self.cloud, fleet.scaler, implied)
        self.cloud.changed = self._changed
        self.descheduler: Descheduler | None = None
        if descheduler is not None:
            port = connect("descheduler")
            snapshot = ClusterSnapshot(port, configuration, seed=streams.seed, required_labels=required_labels)
            self._snapshots.append(snapshot)
            self.descheduler = Descheduler(clock, port, snapshot, descheduler, strategies)

    def show_usage(self, metrics: Metrics | None) -> None:
        """Let plugins read here what they read in the scheduler. A node that is only simulated has no usage."""
        for snapshot in self._snapshots:
            snapshot.table.metrics = metrics
            snapshot.actual.metrics = metrics

    def _changed(self) -> None:
        if self.scaler is not None:
            self.scaler.changed()

    @property
    def may_help(self) -> bool:
        """Whether a pending pod may still get a new node."""
        return bool(self.cloud.upcoming()) or (self.scaler is not None and self.scaler.is_waiting)


_DOMAINS = {
    "cluster-autoscaler": ("cluster-autoscaler.kubernetes.io/", "autoscaling.x-k8s.io/"),
    "karpenter": ("karpenter.sh/",),
}
_WORDS = {SAFE_TO_EVICT: ("true", "false", "on-completion"), DO_NOT_DISRUPT: ("true", "false"), SCALE_UP_DELAY: ()}
_DURATIONS = (DO_NOT_DISRUPT, SCALE_UP_DELAY)
_REQUIRED_LEVELS = tuple(
    POD_SET + key for key in ("required-topology", "slice-required-topology", "slice-required-topology-constraints")
)


def ignored_annotations(pod: Pod, scaler: str) -> Iterator[str]:
    """Yield a warning for each annotation of the ``scaler`` that is not modelled or has an invalid value."""
    for key, value in pod.metadata.annotations.items():
        if not key.startswith(_DOMAINS[scaler]) or key == SAFE_VOLUMES:
            continue
        if key not in _WORDS:
            yield f"the pod annotation {key} is not modelled and has no effect"
        elif value not in _WORDS[key] and not (key in _DURATIONS and _is_duration(value)):
            valid = [*map(repr, _WORDS[key]), *(["a duration such as 30m"] if key in _DURATIONS else [])]
            yield f"a pod annotation {key} has no effect, as in a real cluster: its value must be {' or '.join(valid)}"


def unplanned_levels(pod: Pod) -> Iterator[str]:
    """Yield a warning for each annotation, or label of a trace's pod, that requires a topology level."""
    for key in _REQUIRED_LEVELS:
        if key in pod.metadata.annotations or key in pod.metadata.labels:
            yield (
                f"{key} keeps pods in one domain, but autoscalers add nodes for single pods, so a gang might never "
                f"start although its node group could grow: give the group a larger 'min', or use {POD_SET}"
                "preferred-topology"
            )


def _is_duration(text: str) -> bool:
    try:
        parse_go_duration(text)
    except ValueError:
        return False
    return True
