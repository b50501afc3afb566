"""What an objective sends to its workers, and what they send back."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from ksched.experiments.file import Choice
    from ksched.experiments.study.defaults.suitability import Obstacles
    from ksched.experiments.study.policy_traits import Baseline

CALLER = "ksched.Objective"
BASELINE = "baseline"


@dataclass(frozen=True)
class Outcome:
    """The result of one candidate.

    Attributes:
        value: The metric as ``Evaluation.summary`` gives it, averaged over workloads, with a charge for any gain at the
            cost of unmeasured jobs. If ksched chose mean wait, it includes the run time that suspensions add.
            Unless a time is stated, a mean of nodes or of their price is its total over the length of all replays.
            After an error it is infinity if lower is better, otherwise minus infinity.
        error: Why the candidate has the worst value, or None.
        metrics: The objective's metrics by name; empty after an error.
        values: The metric on each replicate, by seed, or by "workload/seed" if there are several workloads.
        warnings: Likely mistakes in the input, the runs or the candidate's plugins, such as a misspelt label. The
            objective also prints each once, even if its figures differ between candidates.
    """

    value: float
    error: str | None = None
    metrics: Mapping[str, float] = field(default_factory=dict)
    values: Mapping[str, float] = field(default_factory=dict)
    warnings: tuple[str, ...] = ()


@dataclass(frozen=True)
class Problem:
    """An objective as plain data. ``keys`` are those of an experiment file whose only policy is the baseline."""

    keys: Mapping[str, Any]
    metric: str
    metrics: tuple[str, ...]
    functions: bytes
    """The pickled list of metrics that were given as functions."""
    seeds: tuple[str, ...]
    folder: Path
    data: Path | None
    import_path: tuple[str, ...]
    time_limit_s: float
    memory_limit: int
    isolate: bool
    has_default_metric: bool = False
    baseline: Baseline | None = None
    """Completes each candidate, unless the defaults are fixed."""
    obstacles: Obstacles | None = None
    """The kinds of candidates that its model does not suit, unless the defaults are fixed."""
    choices: tuple[Choice, ...] = ()
    """The keys that ksched chose."""


@dataclass(frozen=True)
class Candidate:
    """A policy as plain data. Snapshots that it names are in ``folder``, which stands for the place of ``files``."""

    policy: Any
    folder: str
    files: Mapping[str, bytes]
