"""Arrange the finished runs of an experiment as workloads, replicates and policies."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from ksched.common.nouns import did_you_mean
from ksched.common.result_directory.axes import first_as_baseline
from ksched.common.result_directory.layout import SEPARATE_PERIOD
from ksched.errors import InputError
from ksched.report.analysis.axes import axis_effect, varied_axes
from ksched.report.data.results import POLICY_AXIS, SEED_AXIS, Results, Run, natural_key
from ksched.report.data.windows import ALL_WINDOWS, PERIOD, pool_windows


def baseline_of(results: Results, given: str | Mapping[str, str] | None) -> dict[str, str]:
    """Return the baseline as axis -> value name, checked against the axes that ran."""
    axes = results.axes
    if given is None:
        given = results.plan.get("baseline") or results.experiment.get("baseline") or _default_baseline(axes)
    if isinstance(given, str):
        axis = POLICY_AXIS if POLICY_AXIS in axes else next(iter(_default_baseline(axes)))
        given = {axis: given}
    chosen = {str(name): str(value) for name, value in given.items()}
    for name, value in chosen.items():
        if name not in axes or name == SEED_AXIS:
            raise InputError(
                f"the baseline names the axis {name!r}, which is not one of {', '.join(axes)}",
                where=str(results.directory),
            )
        if value not in axes[name]:
            raise InputError(
                f"no finished run has {name}={value}, so it cannot be the baseline",
                where=str(results.directory),
                hint=did_you_mean(value, axes[name]) or f"there are: {', '.join(axes[name])}",
            )
    return chosen


def _default_baseline(axes: Mapping[str, Sequence[str]]) -> dict[str, str]:
    if len(axes.get(POLICY_AXIS, ())) > 1:
        return first_as_baseline(axes[POLICY_AXIS])
    varied = [name for name, values in axes.items() if len(values) > 1 and name != SEED_AXIS]
    name = varied[0] if len(varied) == 1 else POLICY_AXIS if POLICY_AXIS in axes else next(iter(axes))
    return {name: axes[name][0]}


class Grid:
    """The finished runs arranged as workload -> pair -> policy.

    Attributes:
        variants: Axes that the baseline does not name and that change only policies. Their values make variants of the
            policies that use them; the baseline has their first values.
        continuous: The workloads whose pairs are windows of one replay per policy.
        periodic: Those of them whose windows are periods.
        wholes: The workloads whose pairs are parts or draws of a recorded trace, with its own run by policy.
        resampled: Those of them whose pairs are draws.
        separate: Those of them whose pairs are separate periods.
        tuned_runs: The IDs of the runs whose policy was tuned on their recorded trace.
    """

    def __init__(self, results: Results, reference: Mapping[str, str]) -> None:
        axes = results.axes
        self.reference = reference
        self.tuned_runs = frozenset(results.plan.get("tuned_runs", ()))
        self._users = _variant_axes(results, reference)
        self.variants = tuple(self._users)
        self.baseline = self.policy_of({name: axes[name][0] for name in self.variants} | dict(reference))
        compared = [*reference, *self.variants]
        rest = [name for name in axes if name not in compared and name != SEED_AXIS]
        self._shown = [name for name in rest if len(axes[name]) > 1] or [n for n in rest if n == "trace"]
        self.pairs: dict[str, dict[str, dict[str, Run]]] = {}
        self.wholes: dict[str, dict[str, Run]] = {}
        self.cells: dict[tuple[str, str], dict[str, str]] = {}
        policies: dict[str, tuple[Any, ...]] = {}
        order: dict[str, tuple[Any, ...]] = {}
        for run in results.finished:
            policy = self.policy_of(run.axes)
            workload = joined(run.axes, self._shown) or "workload"
            policies[policy] = _rank(run.axes, compared, axes)
            named = {*self._naming_axes(run.axes), *rest}
            self.cells[policy, workload] = {name: value for name, value in run.axes.items() if name in named}
            order[workload] = _rank(run.axes, self._shown, axes)
            pair = run.axes.get(SEED_AXIS, str(run.seed))
            has_whole = run.replicate.get("resampled") or run.replicate.get("kind") == SEPARATE_PERIOD
            itself = self.wholes.setdefault(workload, {}) if has_whole else None
            if itself is not None and not run.replicate["index"]:
                itself[policy] = run
            else:
                self.pairs.setdefault(workload, {}).setdefault(pair, {})[policy] = run
        for workload in self.wholes.keys() - self.pairs.keys():  # without others, the trace is the only replicate
            self.pairs[workload] = {"0": self.wholes.pop(workload)}
        self.separate = frozenset(name for name in self.wholes if self.replicate(name)["kind"] == SEPARATE_PERIOD)
        self.resampled = frozenset(self.wholes) - self.separate
        self.continuous = frozenset(
            workload
            for workload, pairs in self.pairs.items()
            if all(run.is_window_of_replay for runs in pairs.values() for run in runs.values())
        )
        self.periodic = frozenset(name for name in self.continuous if self.replicate(name)["kind"] == PERIOD)
        others = sorted((p for p in policies if p != self.baseline), key=lambda p: policies[p])
        self.policies = (self.baseline, *others) if self.baseline in policies else tuple(others)
        self.workloads = tuple(sorted(order, key=lambda w: order[w]))

    def _naming_axes(self, axes: Mapping[str, str]) -> list[str]:
        policy = joined(axes, list(self.reference))
        return [*self.reference, *(name for name, users in self._users.items() if policy in users)]

    def policy_of(self, axes: Mapping[str, str]) -> str:
        """Name the policy of a cell, with the values of the variant axes that it uses."""
        return joined(axes, self._naming_axes(axes))

    def replays(self, workload: str, *, windows: bool = True) -> list[dict[str, dict[str, Run]]]:
        """Group a workload's pairs (pair -> policy -> run) by the stored runs that they measure.

        The windows of a replay form one group, whose first pair, ALL_WINDOWS, measures them together. The runs in
        ``wholes`` are a first group with that pair. Without ``windows``, there are only these pairs.
        """
        pairs = dict(self.of(workload))
        if workload not in self.continuous:
            itself = [{ALL_WINDOWS: runs}] if (runs := self.wholes.get(workload)) else []
            return itself if itself and not windows else [*itself, *({pair: runs} for pair, runs in pairs.items())]
        policies = next(iter(pairs.values()))
        group = {ALL_WINDOWS: {p: pool_windows([runs[p] for runs in pairs.values() if p in runs]) for p in policies}}
        return [group | pairs if windows else group]

    def of(self, workload: str) -> list[tuple[str, dict[str, Run]]]:
        """Return (pair, policy -> run) of a workload, by seed."""
        return sorted(self.pairs.get(workload, {}).items(), key=lambda item: natural_key(item[0]))

    def runs_of(self, workload: str, policy: str) -> list[Run]:
        """List a policy's replicates on a workload, by seed."""
        return [runs[policy] for _, runs in self.of(workload) if policy in runs]

    def is_tuned(self, workload: str, policy: str) -> bool:
        """Return whether a policy was tuned on the recorded trace of a workload."""
        return any(run.run_id in self.tuned_runs for run in self.runs_of(workload, policy))

    def replicate(self, workload: str) -> Mapping[str, Any]:
        """Return the description of a workload's first window or draw."""
        runs = next(iter(self.pairs[workload].values()))
        return next(iter(runs.values())).replicate

    def unpaired(self) -> list[str]:
        """Describe the runs that could not be paired."""
        lost = []
        for workload in self.workloads:
            for pair, runs in self.of(workload):
                missing = [p for p in self.policies if p not in runs]
                if self.baseline in missing:
                    lost.append(f"{workload}, seed {pair}: the baseline has no finished run, nothing was compared")
                elif missing:
                    lost.append(f"{workload}, seed {pair}: no finished run of {', '.join(missing)}")
        return lost


def _variant_axes(results: Results, reference: Mapping[str, str]) -> dict[str, set[str]]:
    """Find the axes that change nothing but policies, each with the compared policies that it changes."""
    varied = varied_axes(results)
    users = {name: _policies_changed_by(results, name, reference) for name in varied if name != POLICY_AXIS}
    if not all(name == POLICY_AXIS or users.get(name) for name in reference):
        return {}  # clusters or workloads are compared, under each policy
    return {name: changed for name, changed in users.items() if changed and name not in reference}


def _policies_changed_by(results: Results, axis: str, reference: Mapping[str, str]) -> set[str]:
    """Return the policies whose runs differ along an axis; none if it changes the trace or the cluster."""
    effect = axis_effect(results, axis)
    if effect is None:
        return set()
    slowed = {run.axes.get(POLICY_AXIS) for run in effect.decision_time}
    # A decision time that all policies share is the cluster's, so they are compared at each of its values.
    if slowed and slowed.issuperset(results.axes.get(POLICY_AXIS, ())):
        return set()
    # That holds too if only a rival has a time of its own.
    if reference.get(POLICY_AXIS) in slowed and len(slowed) > 1:
        return set()
    return {joined(run.axes, list(reference)) for run in (*effect.policy, *effect.decision_time)}


def joined(axes: Mapping[str, str], names: Sequence[str]) -> str:
    """Build one name for the values of some axes: "best-fit", or "best-fit, weight 5"."""
    if len(names) == 1:
        return axes.get(names[0], "-")
    return ", ".join(labelled(name, axes.get(name, "-")) for name in names)


def labelled(axis: str, value: str) -> str:
    """Put an axis's name before its value, unless that is a name by itself: "weight 5", but "best-fit"."""
    return value if axis in (POLICY_AXIS, "trace", "cluster") else f"{axis} {value}"


def _rank(axes: Mapping[str, str], names: Sequence[str], known: Mapping[str, Sequence[str]]) -> tuple[int, ...]:
    return tuple(known[n].index(axes[n]) if n in axes else -1 for n in names)
