"""Assemble the components that ``autoscaling:`` configures for a cluster."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence

from ksched.cluster.apiserver.server import ApiServer
from ksched.cluster.clock import Clock
from ksched.features.autoscaling.annotations import ignored_annotations, unplanned_levels
from ksched.features.autoscaling.cloud import Cloud
from ksched.features.autoscaling.cluster_autoscaler.autoscaler import ClusterAutoscaler
from ksched.features.autoscaling.descheduler.descheduler import Descheduler, Strategy
from ksched.features.autoscaling.karpenter.karpenter import Karpenter
from ksched.features.autoscaling.karpenter.options import KarpenterOptions
from ksched.features.autoscaling.options import AutoscalingOptions
from ksched.features.autoscaling.snapshot import ClusterSnapshot
from ksched.framework import SchedulerConfiguration
from ksched.framework.jobs.node_limits import Labels
from ksched.objects.core.node import Node
from ksched.sim.streams import Streams


class Autoscaling:
    """Node groups, their autoscaler and the descheduler.

    ``configuration`` is the scheduler's, whose filters decide whether a pod fits. ``shapes`` are the groups' template
    nodes, ``strategies`` the descheduler's plugins. For ``required_labels``, see :class:`ClusterSnapshot`.
    """

    def __init__(
        self,
        api: ApiServer,
        clock: Clock,
        streams: Streams,
        options: AutoscalingOptions,
        configuration: SchedulerConfiguration,
        shapes: Mapping[str, Node],
        strategies: Sequence[Strategy] = (),
        required_labels: Callable[[str], Labels] = lambda uid: (),
    ) -> None:
        self.cloud = Cloud(clock.kernel, api.client("cloud-controller-manager"), streams, options.groups, shapes)
        self.scaler: ClusterAutoscaler | Karpenter | None = None
        self.warnings: dict[str, None] = {}
        if options.scaler is not None:
            kind = options.scaler.kind
            client = api.client(kind)
            snapshot = ClusterSnapshot(
                client, configuration, seed=streams.seed, on_change=self._changed, required_labels=required_labels
            )
            snapshot.on_new_pod.append(lambda pod: self.warnings.update(dict.fromkeys(ignored_annotations(pod, kind))))
            plugins = (plugin.cls for profile in configuration.profiles for plugin in profile.plugins())
            if any(getattr(cls, "job_stage", None) == "topology" for cls in plugins):
                snapshot.on_new_pod.append(lambda pod: self.warnings.update(dict.fromkeys(unplanned_levels(pod))))
            if isinstance(options.scaler, KarpenterOptions):
                self.scaler = Karpenter(clock, client, snapshot, self.cloud, options.scaler)
            else:
                self.scaler = ClusterAutoscaler(clock, client, streams, snapshot, self.cloud, options.scaler)
        self.cloud.changed.append(self._changed)
        self.descheduler: Descheduler | None = None
        if options.descheduler is not None:
            client = api.client("descheduler")
            snapshot = ClusterSnapshot(client, configuration, seed=streams.seed, required_labels=required_labels)
            self.descheduler = Descheduler(clock, client, snapshot, options.descheduler, strategies)

    def _changed(self) -> None:
        if self.scaler is not None:
            self.scaler.changed()

    @property
    def may_help(self) -> bool:
        """Whether a pending pod may still get a new node."""
        return bool(self.cloud.upcoming()) or (self.scaler is not None and self.scaler.is_waiting)
