"""What a job plan needs from the planner, which documents each member.

The plugin contract refers to the plan. With this protocol it does not depend on the framework behind the planner.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterable, Sequence
from typing import Protocol

from ksched.framework.jobs.capacity import Capacity, Placement
from ksched.framework.jobs.node_request import Fit, NodeChooser
from ksched.framework.jobs.store import Job, JobStore
from ksched.framework.preempt.budgets import DisruptionBudgets
from ksched.tables import PodView
from ksched.tables.arrays import BoolArray, Int64Array
from ksched.tables.node_columns import Interner


class PlanSource(Protocol):
    """The state that a plan begins from, and the search for nodes and victims."""

    allocates: bool
    backfills: bool
    has_domains: bool
    capacity: Capacity
    store: JobStore
    reasons: Interner[tuple[str, str]]
    rounds: dict[Hashable, int]

    @property
    def preempts_by_priority(self) -> bool: ...

    @property
    def budgets(self) -> DisruptionBudgets | None: ...

    def warn(self, message: str) -> None: ...

    def free(self) -> tuple[Int64Array, BoolArray]: ...

    def domains(self, job: Job) -> Sequence[BoolArray | None]: ...

    def node_chooser(self, pods: Sequence[PodView], size: int) -> NodeChooser | None: ...

    def chosen_fit(self, job: Job, least: int, placed: Sequence[int]) -> Fit | None: ...

    def place(
        self,
        job: Job,
        shapes: list[int],
        least: int,
        free: Int64Array,
        vacated: BoolArray,
        limits: Int64Array | None,
        stopped: Iterable[Job],
        victims: Iterable[tuple[int, Job, Placement]],
        chosen_fit: Fit | None = None,
    ) -> tuple[list[int], list[int]] | str: ...
