"""The interface of descheduling strategies: plugins that select pods to evict and reschedule.

A strategy is a class with a ``name`` and one of two methods, both over the table of nodes that policies read:

    class Tidy:
        name = "Tidy"

        def balance(self, nodes, cycle):
            full = nodes.free("cpu") < 500
            return [pod for pod in nodes.pods(full) if pod.priority < 0]

Args, files and names are as with scheduling plugins. Pods that must not be evicted may be named too: they stay. The
points and their order are those of kubernetes-sigs/descheduler (pkg/framework/types).
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Literal, Protocol, runtime_checkable

from pydantic import Field, model_validator

from ksched.common.options import CamelOptions
from ksched.framework.listers import Listers
from ksched.objects.machinery.selectors import requirement_matches
from ksched.tables import NodeView, PodView
from ksched.tables.arrays import BoolArray

PREFER_NO_EVICTION = "descheduler.alpha.kubernetes.io/prefer-no-eviction"
"""Annotation of pods that are evicted after otherwise equal ones, or never if the evictor says so."""


class Requirement(CamelOptions):
    """A requirement on one label."""

    key: str = Field(description="the label's key")
    operator: Literal["In", "NotIn", "Exists", "DoesNotExist"] = Field(description="how the label is tested")
    values: tuple[str, ...] = Field((), description="for `In` and `NotIn`")

    @model_validator(mode="after")
    def _values_fit(self) -> Requirement:
        if bool(self.values) != (self.operator in ("In", "NotIn")):
            raise ValueError(f"operator {self.operator} {'takes no' if self.values else 'needs'} values")
        return self


class Selector(CamelOptions):
    """A label selector in a policy. Unlike one in a manifest, it rejects unknown keys."""

    match_labels: dict[str, str] = Field({}, description="labels that must have these values")
    match_expressions: tuple[Requirement, ...] = Field((), description="further requirements")

    def matches(self, labels: Mapping[str, str]) -> bool:
        """Test whether an object with these labels is selected."""
        return self.match_labels.items() <= labels.items() and all(
            requirement_matches(one.operator, one.values, labels.get(one.key)) for one in self.match_expressions
        )


@dataclass
class Eviction:
    """The outcome of one eviction. It has ``failed`` if the evictor, a limit or a disruption budget refused it."""

    failed: bool = False


class DeschedulingCycle(Protocol):
    """The context of a strategy in one descheduler round."""

    @property
    def now(self) -> int:
        """Simulated time in ns."""

    @property
    def objects(self) -> Listers:
        """Services, budgets and all other objects except nodes and pods."""

    def age_s(self, pod: PodView) -> float:
        """Return seconds since the pod was created."""

    def seconds_since(self, timestamp: str) -> float:
        """Return seconds since a timestamp of an object, such as a condition's last transition."""

    def may_evict(self, pod: PodView) -> bool:
        """Return whether the evictor's rules allow evicting the pod."""

    def is_candidate(self, pod: PodView) -> bool:
        """Return whether they do apart from ``nodeFit`` and ``namespaceLabelSelector``, which upstream tests last."""

    def follow(self, pod: PodView) -> Eviction:
        """Ask for the outcome for the pod that a generator yields next: it resumes once that is known.

        The cluster may change meanwhile, so read ``nodes`` before the first such pod.
        """

    def fits(self, pod: PodView) -> BoolArray:
        """Return where else the scheduler's filters would let the pod run, bool[n]."""

    def pods_on(self, node_name: str) -> Sequence[PodView]:
        """Return a node's unfinished pods in arrival order."""

    def finished_pods(self) -> Sequence[PodView]:
        """Return succeeded and failed pods that have not been deleted."""

    def failed_pods(self) -> Sequence[PodView]:
        """Return failed pods that have not been deleted."""


@runtime_checkable
class DeschedulePlugin(Protocol):
    """Selects individual pods that must leave their nodes."""

    def deschedule(self, nodes: NodeView, cycle: DeschedulingCycle) -> Iterable[PodView]: ...


@runtime_checkable
class BalancePlugin(Protocol):
    """Selects pods to move for cluster-wide balance; runs after all ``deschedule`` plugins."""

    def balance(self, nodes: NodeView, cycle: DeschedulingCycle) -> Iterable[PodView]: ...


STRATEGY_POINTS: dict[str, str] = {"deschedule": "deschedule", "balance": "balance"}
"""Extension points of the descheduler, in the order they run, and the method of each."""
