"""Arguments and status tests with which strategies select pods."""

from __future__ import annotations

from collections.abc import Iterable

from pydantic import model_validator

from ksched.framework.descheduling import Selector
from ksched.framework.extensions.strategy_args import StrategyArgs
from ksched.objects.core.pod import ContainerStateTerminated, ContainerStatus
from ksched.tables import PodView
from ksched_plugins.plugin_args import PluginArgs


class Names(PluginArgs):
    """Either the names to ``include`` or those to ``exclude``."""

    include: tuple[str, ...] = ()
    exclude: tuple[str, ...] = ()

    @model_validator(mode="after")
    def _not_both(self) -> Names:
        if self.include and self.exclude:
            raise ValueError("set either 'include' or 'exclude', not both")
        return self

    def admits(self, *names: str | None) -> bool:
        """Test whether one of the names is included, or none is excluded."""
        if self.include:
            return any(name in self.include for name in names)
        return not any(name in self.exclude for name in names)


class NamespacedArgs(PluginArgs, StrategyArgs):
    """``namespaces``: selects pods by namespace."""

    namespaces: Names = Names()

    def selects(self, pod: PodView) -> bool:
        """Test whether the strategy considers the pod."""
        return self.namespaces.admits(pod.namespace)


class SelectingArgs(NamespacedArgs):
    """``labelSelector``: selects pods by label."""

    label_selector: Selector | None = None

    def selects(self, pod: PodView) -> bool:
        """Test whether the strategy considers the pod."""
        return super().selects(pod) and (self.label_selector is None or self.label_selector.matches(pod.labels))


def container_statuses(pod: PodView, *, init: bool, ephemeral: bool = False) -> list[ContainerStatus]:
    """List the statuses of a pod's containers, optionally with its init and ephemeral containers."""
    status = pod.pod.status
    return [
        *status.container_statuses,
        *(status.init_container_statuses if init else ()),
        *(status.ephemeral_container_statuses if ephemeral else ()),
    ]


def exits(statuses: Iterable[ContainerStatus]) -> list[ContainerStateTerminated]:
    """List the states of the containers that have terminated."""
    return [one.state.terminated for one in statuses if one.state and one.state.terminated]


def reasons(pod: PodView, statuses: list[ContainerStatus]) -> set[str | None]:
    """Collect the reasons of the pod's status and of its waiting and terminated containers."""
    waiting = (one.state.waiting.reason for one in statuses if one.state and one.state.waiting)
    return {pod.pod.status.reason, *waiting, *(one.reason for one in exits(statuses))}
