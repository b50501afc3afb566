"""The search loop: Optuna proposes values and runs evaluate them.

Batch size and reporting order do not depend on the number of processes. Equal seeds therefore try equal values, and a
restarted search reuses its finished runs.
"""

from __future__ import annotations

import math
import operator
import warnings
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from decimal import Decimal
from typing import Any

import optuna
from optuna.distributions import BaseDistribution, CategoricalDistribution, FloatDistribution, IntDistribution

from ksched.experiments.tune_keys import SearchedArgument, TuneKeys
from ksched.report.analysis.judge import Breach, Gap, Shortfall, judge
from ksched.report.analysis.limits import NO_LIMITS, Limits
from ksched.report.analysis.measures import PolicyRecord
from ksched.report.metrics.registry import Metric

_DIGITS = 4
"""Significant digits of a value that is searched between two numbers: more would say nothing, and read badly."""


@dataclass(frozen=True)
class Trial:
    """Values that were tried, and per goal the mean difference to the baseline; NaN where there was no result.

    ``records`` are the measures of its runs, by workload. With a ``gap`` to the baseline, it must not be chosen.
    """

    number: int
    values: dict[str, Any]
    differences: tuple[float, ...]
    records: Mapping[str, PolicyRecord] = field(default_factory=dict, repr=False)
    gap: Gap | None = None

    @property
    def less_work(self) -> bool:
        """Whether it did less work than the baseline, or broke a rule."""
        return self.gap is not None and not isinstance(self.gap, Breach)

    def did_less_than(self, rival: Trial, limits: Limits) -> bool:
        """Return whether it did less work than another trial on some workload."""
        workloads = self.records.keys() & rival.records.keys()
        gaps = (judge(self.records[name], rival.records[name], None, limits) for name in workloads)
        return any(isinstance(gap, Shortfall) for gap in gaps)


Evaluate = Callable[[Sequence[tuple[int, dict[str, Any]]]], Sequence[Trial]]
"""Runs the trials given as (number, values)."""


class Search:
    """Trials for the ``goals``; iterate over it to make them, a batch at a time."""

    def __init__(self, keys: TuneKeys, goals: Sequence[Metric], trials: int, limits: Limits = NO_LIMITS) -> None:
        self._limits = Limits(work=limits.work)
        self._keys = keys
        self._goals = goals
        self._number = trials
        self._space = {name: _distribution(argument) for name, argument in keys.arguments.items()}
        with _quietly():
            self._study = optuna.create_study(
                directions=["maximize" if goal.better == "higher" else "minimize" for goal in goals],
                sampler=optuna.samplers.TPESampler(seed=keys.seed, constant_liar=True),
            )
            self._study.enqueue_trial({name: argument.first for name, argument in keys.arguments.items()})
        self.trials: list[Trial] = []

    def run(self, evaluate: Evaluate) -> Iterator[Sequence[Trial]]:
        """Make all trials; yields each batch."""
        while len(self.trials) < self._number:
            count = min(self._keys.together, self._number - len(self.trials))
            with _quietly():
                asked = [self._study.ask(self._space) for _ in range(count)]
            values = [{name: self._rounded(name, value) for name, value in one.params.items()} for one in asked]
            batch = evaluate([(one.number, given) for one, given in zip(asked, values, strict=True)])
            with _quietly():
                for one, trial in zip(asked, batch, strict=True):
                    if trial.gap:  # the sampler avoids the region of pruned trials, but ignores failed ones
                        self._study.tell(one, state=optuna.trial.TrialState.PRUNED)
                    elif any(map(math.isnan, trial.differences)):
                        self._study.tell(one, state=optuna.trial.TrialState.FAIL)
                    else:
                        self._study.tell(one, trial.differences)
            self.trials += batch
            yield batch

    def best(self) -> list[Trial]:
        """Return the best trial, or the Pareto front of several goals; of equal trials the earliest.

        Rejected trials are left out, and so are those that did less than another trial,
        unless that leaves none.
        """
        valid = [one for one in self.trials if not one.gap and not any(map(math.isnan, one.differences))]
        valid.sort(key=self._losses)
        return self._front(valid, rivals=valid) or self._front(valid, rivals=())

    def _front(self, ranked: Sequence[Trial], rivals: Sequence[Trial]) -> list[Trial]:
        front: list[Trial] = []
        for trial in ranked:
            beaten = any(all(map(operator.le, self._losses(one), self._losses(trial))) for one in front)
            if not beaten and not any(trial.did_less_than(rival, self._limits) for rival in rivals):
                front.append(trial)
        return sorted(front, key=lambda trial: trial.number)

    def _losses(self, trial: Trial) -> list[float]:
        return [-d if goal.better == "higher" else d for goal, d in zip(self._goals, trial.differences, strict=True)]

    def _rounded(self, name: str, value: Any) -> Any:
        argument = self._keys.arguments[name]
        if not isinstance(value, float) or argument.choices:
            return value
        assert argument.low is not None and argument.high is not None
        if argument.step is not None:
            # In binary arithmetic, 0.7 + 2 * 0.05 is 0.7999999999999999.
            steps = round((value - argument.low) / argument.step)
            on_grid = float(Decimal(str(argument.low)) + steps * Decimal(str(argument.step)))
            return on_grid if abs(on_grid - value) < 1e-6 * argument.step else value  # `start` may be between steps
        return min(max(float(f"{value:.{_DIGITS}g}"), argument.low), argument.high)


def _distribution(argument: SearchedArgument) -> BaseDistribution:
    if argument.choices:
        return CategoricalDistribution(argument.choices)
    assert argument.low is not None and argument.high is not None
    if argument.is_whole:
        return IntDistribution(int(argument.low), int(argument.high), log=argument.log, step=int(argument.step or 1))
    return FloatDistribution(argument.low, argument.high, log=argument.log, step=argument.step)


@contextmanager
def _quietly() -> Iterator[None]:
    """Without what Optuna says of every trial, and of options that it calls experimental."""
    level = optuna.logging.get_verbosity()
    optuna.logging.set_verbosity(optuna.logging.WARNING)
    try:
        with warnings.catch_warnings():
            warnings.simplefilter("ignore", optuna.exceptions.ExperimentalWarning)
            yield
    finally:
        optuna.logging.set_verbosity(level)
