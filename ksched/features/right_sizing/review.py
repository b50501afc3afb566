"""Choose the patches to offer: replay them under the baseline's scheduler, and withhold what does harm.

Each round replays the patches that are left. One seed covers the whole history, in two parts: the time that taught the
policy, and the measured time. If that does no harm, the other seeds of the measured time follow, and give the saving.

A review reads only stored runs. The planner asks it which runs are missing, and the report for its outcome.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from ksched.common.result_directory.layout import FOLLOW_UPS, ROUND, FollowUp
from ksched.features.right_sizing.objections import LOST_REPLICAS, UNFINISHED_ROLLOUT
from ksched.features.right_sizing.stored_advice import Advice, Row, changes, read_advice, todays_requests
from ksched.features.right_sizing.withholding import (
    Trial,
    hold_back_outages,
    withhold_below_peak,
    withhold_largest,
    withhold_overloads,
)
from ksched.report.analysis.judge import Gap
from ksched.report.data.opening import further_runs
from ksched.report.data.results import Results, Run, RunTables

_MAX_ROUNDS = 5
"""The last has only the cuts that stay above the recorded peaks."""
_TODAY = "0"
_EARLY_BASELINE = "early baseline"
_EARLY_ROLLOUT_S = 60
_SEED = "seed"


@dataclass
class Review:
    """The state of one policy's patches.

    Attributes:
        advice: For each workload.
        replays: The runs of the offered patches; none if there is no offer.
        refusal: Why no patch is offered, although some workloads have one.
        due: The runs that are needed next.
        today: The runs with today's requests, if the baseline's had others for a while.
    """

    advice: list[Advice]
    replays: Sequence[Run] = ()
    refusal: str = ""
    due: Sequence[FollowUp] = ()
    today: Sequence[Run] = ()

    @property
    def offered(self) -> list[Advice]:
        """The workloads whose patches may be applied together."""
        return [advice for advice in self.advice if advice.is_cleared and self.replays]


def follow_ups(results: Results) -> list[FollowUp]:
    """Ask for the next replays of the patches of the policies under study, or else of all."""
    focus = results.plan.get("focus")
    by_cell: defaultdict[tuple[object, ...], list[Run]] = defaultdict(list)
    for run in results.finished:
        if run.counts.get("requests") and (not focus or run.axes["policy"] in focus):
            by_cell[tuple(value for axis, value in run.axes.items() if axis != _SEED)].append(run)
    return [follow_up for runs in by_cell.values() for follow_up in review(results, runs).due]


def review(results: Results, tested: Sequence[Run]) -> Review:
    """Review the advice of a policy's runs, which differ in their seeds."""
    advice = read_advice(tested[0])
    # A value without a patch is copied from the table, so it has to pass the first test too.
    resized = [own for own in advice if any(map(changes, own.containers))]
    if not resized:
        return Review(advice)
    baselines = _runs_beside(tested, results.finished, results.plan.get("baseline", {}))
    if not baselines or baselines[0].run_id == tested[0].run_id:
        has_patches = any(own.is_cleared for own in advice)
        return Review(advice, refusal="there is no baseline to test them against" if has_patches else "")
    baseline_tables = list(map(RunTables, baselines))

    # The rule's own runs show what it risks on days that it has not seen. They also resized the workloads whose
    # patches are held back already, so a neighbour's harm may be due to these.
    unseen = Trial.measure("on unseen days", list(map(RunTables, tested)), baseline_tables)
    withhold_overloads(resized, unseen, blames_neighbours=False)
    hold_back_outages(resized, unseen, only_downtime=True)
    try:
        return _review_in_rounds(advice, _Replays(results, tested, baseline_tables))
    except _NotReplayed as missing:
        return Review(advice, refusal="they have not been replayed on the whole history", due=missing.due)


def _review_in_rounds(advice: list[Advice], replays: _Replays) -> Review:
    for number in range(1, _MAX_ROUNDS + 1):
        if number == _MAX_ROUNDS:
            withhold_below_peak([own for own in advice if own.is_cleared])
        cleared = [own for own in advice if own.is_cleared]
        if not cleared:
            return Review(advice)
        patches = _policy_keys(cleared, changes)
        # Stored results of 0.12 lack these replays. Their patches stay, with a warning.
        if not cleared[0].is_outdated and _screen(cleared, replays.on_whole_history(str(number), patches)):
            continue

        trial = replays.on_all_seeds(str(number), patches)
        if withhold_overloads(cleared, trial) or hold_back_outages(cleared, trial):
            continue
        if _withhold_for(trial.gap(), cleared, trial):
            continue

        # What a release has saved already is no saving of its patch.
        today: Sequence[Run] = ()
        if revised := [own for own in cleared if own.containers[0].get("had_other_resources")]:
            today = replays.of_all_seeds(_TODAY, _policy_keys(revised, todays_requests))
        return Review(advice, [run.run for run in trial.runs], today=today)
    return Review(advice, refusal=f"each of {_MAX_ROUNDS} replays showed regressions of further services")


def _screen(advice: Sequence[Advice], trials: Sequence[Trial]) -> bool:
    """Withhold what does harm with the first seed, and return whether there was any."""
    has_failed_rollouts = _hold_back_failed_rollouts(advice, trials[0].runs[0].run)
    if withhold_overloads(advice, *trials) or has_failed_rollouts:
        return True
    # The early part is cut off, so only its risks can be compared, and not its work.
    _, *early = trials
    return any(_withhold_for(next(trial.breaches(), None), advice, trial) for trial in early)


def _hold_back_failed_rollouts(advice: Sequence[Advice], replay: Run) -> bool:
    """Take over what a ``replay`` of exactly these patches has found in their rehearsal. Return whether it failed."""
    if not replay.counts.get("requests"):
        return False
    by_service = {own.service: own for own in advice}
    has_failed = False
    for replayed in read_advice(replay):
        for objection in replayed.objections:
            if objection.kind in (UNFINISHED_ROLLOUT, LOST_REPLICAS) and replayed.service in by_service:
                by_service[replayed.service].objections.append(objection)
                has_failed = True
    return has_failed


def _withhold_for(gap: Gap | None, advice: Sequence[Advice], trial: Trial) -> bool:
    """Withhold the likeliest causes of a failed check. Return False if it passed."""
    if gap is None:
        return False
    if not hold_back_outages(advice, trial):
        withhold_largest(advice, trial, f"{gap.fault('their replay', 'the baseline')} ({gap.evidence})")
    return True


class _NotReplayed(Exception):
    """A review cannot go on without the runs that are ``due``."""

    def __init__(self, due: Sequence[FollowUp]) -> None:
        super().__init__()
        self.due = due


class _Replays:
    """Finds the follow-ups of a policy's ``tested`` runs, and raises :class:`_NotReplayed` for missing ones."""

    def __init__(self, results: Results, tested: Sequence[Run], baselines: Sequence[RunTables]) -> None:
        self._finished = {frozenset(run.axes.items()): run for run in further_runs(results, FOLLOW_UPS)}
        self._tested = tested
        self._baselines = baselines

    def on_whole_history(self, label: str, patches: dict[str, Any]) -> list[Trial]:
        """Try patches with the first seed: in the measured time, and in the time before it."""
        first = self._tested[0]
        wanted = [FollowUp(first.axes, label, patches)]
        rollout_us = first.replicate.get("skipped_us", 0) + first.replicate.get("measure_from_us", 0)
        if rollout_us > _EARLY_ROLLOUT_S * 1e6:
            cluster = {"right_sizing": {"after": f"{_EARLY_ROLLOUT_S}s", "warm_up": None}}
            trace = {"replay": {"horizon": f"{rollout_us}us"}}
            wanted.append(FollowUp(first.axes, f"early {label}", patches, cluster, trace))
            wanted.append(FollowUp(first.axes, _EARLY_BASELINE, {}, cluster, trace))
        measured, *early = map(RunTables, self._find(wanted))
        trials = [Trial.measure("under the patches", [measured], self._baselines[:1])]
        if early:
            trials.append(Trial.measure("under the patches on the first days", early[:1], early[1:]))
        return trials

    def on_all_seeds(self, label: str, patches: dict[str, Any]) -> Trial:
        """Try patches in the measured time."""
        runs = list(map(RunTables, self.of_all_seeds(label, patches)))
        return Trial.measure("under the patches", runs, self._baselines)

    def of_all_seeds(self, label: str, keys: dict[str, Any]) -> list[Run]:
        """Return the baseline's runs with further keys."""
        return self._find([FollowUp(run.axes, label, keys) for run in self._tested])

    def _find(self, wanted: Sequence[FollowUp]) -> list[Run]:
        keys = [frozenset({**follow_up.axes, ROUND: follow_up.label}.items()) for follow_up in wanted]
        due = [follow_up for follow_up, key in zip(wanted, keys, strict=True) if key not in self._finished]
        if due:
            raise _NotReplayed(due)
        return [self._finished[key] for key in keys]


def _runs_beside(runs: Sequence[Run], among: Iterable[Run], axes: Mapping[str, str]) -> list[Run]:
    """Find for each run the one that differs in these axes; none unless all have one."""
    by_axes = {frozenset(run.axes.items()): run for run in among}
    wanted = [frozenset({**run.axes, **axes}.items()) for run in runs]
    return [by_axes[key] for key in wanted] if by_axes.keys() >= set(wanted) else []


def _policy_keys(advice: Sequence[Advice], requests_of: Callable[[Row], dict[str, int]]) -> dict[str, Any]:
    """Express some requests of some workloads as the keys of a policy."""
    rows = []
    for own in advice:
        for row in filter(changes, own.containers):
            names = {key: row[key] for key in ("namespace", "kind", "name", "container")}
            rows.append(names | requests_of(row))
    return {"requests": ["RequestTable"], "args": {"RequestTable": {"rows": rows}}}
