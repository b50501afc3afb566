"""Compare two stored runs of one workload: the decisions that differ, their reasons, and the effects on pods.

Pods are paired as in reports, by trace workload, index and incarnation, because generated names may differ. The first
differing decisions are re-simulated in both runs to get each policy's evaluation. Only the very first has the same
cluster state on both sides; ``state`` shows the difference for later ones.
"""

from __future__ import annotations

from bisect import bisect_right
from collections import Counter
from collections.abc import Hashable, Iterator, Mapping
from dataclasses import asdict, dataclass, field
from itertools import chain, zip_longest
from math import isfinite
from operator import itemgetter
from pathlib import Path
from typing import TYPE_CHECKING, Any

from ksched.common.points import plain_points
from ksched.errors import InputError
from ksched.experiments.inspection.explain import RunExplainer
from ksched.experiments.inspection.recorded_choices import RecordedChoice, RecordedChoices, Streak, recall
from ksched.experiments.inspection.reopen import (
    RecordedRun,
    cells_of,
    check_known,
    find_run,
    open_directory,
    read_table,
    with_choice,
)
from ksched.experiments.inspection.specs import check_experiment_exists, fallback_note
from ksched.experiments.inspection.stored_explanation import StoredExplanation
from ksched.framework.explain.explanation import Explanation

if TYPE_CHECKING:
    import pandas as pd

MAX_ROWS = 8


@dataclass(frozen=True)
class PluginScore:
    """One plugin's score of one node: as returned, normalised, its weight, and normalised x weight.

    ``raw`` is None where it is no finite number.
    """

    raw: float | None
    normalized: float
    weight: int
    points: float


@dataclass(frozen=True)
class Judgement:
    """One policy's evaluation of one node. An infeasible node has a ``reason`` and no ``total``.

    ``feasible`` is None where the stored tables do not tell.
    """

    feasible: bool | None
    looked_at: bool
    reason: str
    total: float | None
    scores: dict[str, PluginScore]


@dataclass(frozen=True)
class Row:
    """Both policies' evaluations of one node."""

    node: str
    policy: Judgement
    baseline: Judgement


def compared(policy: Explanation, baseline: Explanation) -> Iterator[Row]:
    """List both chosen nodes, then each policy's next best in turn, then infeasible nodes."""
    chosen = [explanation.decision.node for explanation in (policy, baseline)]
    turns = zip_longest(policy.ranking()["node"], baseline.ranking()["node"])
    ordered = dict.fromkeys(name for name in chain(chosen, *turns, policy.nodes) if name is not None)
    rejected = policy.rejections(), baseline.rejections()
    for name in list(ordered)[:MAX_ROWS]:
        yield Row(name, _judgement(policy, name, rejected[0]), _judgement(baseline, name, rejected[1]))


def _judgement(explanation: Explanation, node: str, rejections: pd.DataFrame) -> Judgement:
    """Return an explanation's evaluation of one node."""
    if node not in explanation.nodes:
        return Judgement(False, False, "not in this cluster", None, {})
    row, feasible = explanation.nodes.index(node), explanation.feasible
    if not feasible[row] and isinstance(explanation, StoredExplanation):
        saw_all = explanation.decision.evaluated == len(explanation.nodes)
        if saw_all and feasible.sum() == explanation.decision.feasible:
            return Judgement(False, True, "rejected", None, {})
        return Judgement(None, saw_all, "not recorded", None, {})
    if not feasible[row]:
        reasons = (f"{one.plugin}: {one.reason}" for one in rejections[rejections["node"] == node].itertuples())
        return Judgement(False, bool(explanation.looked_at[row]), "; ".join(reasons), None, {})
    position, scores = int(feasible[:row].sum()), {}
    for detail in explanation.scores:
        raw, normalized, points = (each.item(position) for each in (detail.raw, detail.normalized, detail.weighted))
        shown_raw = raw if isfinite(raw) else None
        scores[detail.plugin] = PluginScore(shown_raw, plain_points(normalized), detail.weight, plain_points(points))
    return Judgement(True, True, "", plain_points(explanation.totals.item(position)), scores)


Selection = str | Path | Mapping[str, Any]
_AttemptKey = tuple[Hashable, int, int]
"""The pod, its attempt, and the occurrence of that pair."""
_FREE = "_free"
_KEY = ["workload", "index", "incarnation"]
_OUTCOME = ["pod", "outcome", "node", "t_scheduled_us"]


@dataclass(frozen=True)
class DecisionDiff:
    """One decision that differs; ``b`` is None where the other run never made it (and then nothing was asked).

    ``numbers`` are the decisions' ``seq`` in a and b. ``rows`` hold the nodes as both policies evaluated them, a first
    (as ``policy``), each in its own run's state. ``state``: node -> what was free there in a and in b.
    If a side is answered from its stored tables, ``state`` is empty and ``notes`` say why.
    """

    numbers: tuple[int | None, int | None]
    a: RecordedChoice | None
    b: RecordedChoice | None
    rows: tuple[Row, ...] = ()
    state: Mapping[str, tuple[dict[str, int], dict[str, int]]] = field(default_factory=dict)
    notes: tuple[str, ...] = ()

    def to_json(self) -> dict[str, Any]:
        """Convert to JSON values, by side."""
        return {
            "a": self.a and {"decision": self.numbers[0], **self.a._asdict()},
            "b": self.b and {"decision": self.numbers[1], **self.b._asdict()},
            "free": {node: {"a": a, "b": b} for node, (a, b) in self.state.items()},
            "rows": [{"node": row.node, "a": asdict(row.policy), "b": asdict(row.baseline)} for row in self.rows],
            "notes": list(self.notes),
        }


@dataclass(frozen=True)
class RunDiff:
    """Two runs and what differs.

    ``differing`` counts decisions; ``decisions`` are the first of them. ``pods`` is one row per pod whose outcome
    differs: workload, index, incarnation, then pod, outcome, node and t_scheduled_us of a and of b (``_a``, ``_b``).
    ``counts`` says how many pods there are, and how many differ in which way. ``repeats_omitted`` is true if a run
    used ``decisions: counted`` or ``none``, so that ``differing`` leaves out repeated failures. If a run stored no
    decisions and cannot be simulated again, ``differing`` is None and ``notes`` say why.
    """

    a: RecordedRun
    b: RecordedRun
    differing: int | None
    decisions: tuple[DecisionDiff, ...]
    pods: pd.DataFrame
    counts: Mapping[str, int]
    repeats_omitted: bool = False
    notes: tuple[str, ...] = ()

    def to_json(self, pods: int | None = None) -> dict[str, Any]:
        """Convert to JSON values, listing at most ``pods`` pods."""
        return {
            "a": {"run": self.a.run_id, "axes": dict(self.a.axes)},
            "b": {"run": self.b.run_id, "axes": dict(self.b.axes)},
            "differing_decisions": self.differing,
            "repeats_omitted": self.repeats_omitted,
            "decisions": [each.to_json() for each in self.decisions],
            "counts": dict(self.counts),
            "notes": list(self.notes),
            "pods": self.pods.head(pods if pods is not None else len(self.pods))
            .astype(object)
            .where(self.pods.notna(), None)
            .to_dict("records"),
        }


def diff(
    a: Selection,
    b: Selection,
    *,
    results: Path | str | None = None,
    count: int = 3,
    experiment: Path | str | None = None,
    data: Path | str | None = None,
    run_code: bool | None = None,
) -> RunDiff:
    """Compare the decisions and pods of two stored runs.

    Args:
        a: The folder of a run; or, with ``results``, a run ID or axis -> value. Unspecified axes take the first values
            for which both runs are finished.
        b: The run to compare with, in the same form as ``a``.
        results: The result directory of both runs.
        count: How many differing decisions to explain, as by :func:`explain_run`.
        experiment: The experiment file, if it was moved.
        data: The folder of public traces, if it was moved.
        run_code: Whether to run the code that the results name, as in :func:`ksched.open_results`.

    Returns:
        The first differing decisions, and the pods whose outcomes differ.

    Raises:
        InputError: A run is missing, or the two replayed different traces.

    Examples:
        >>> ksched.diff({"policy": "default"}, {"policy": "pack"}, results="results/example").counts["on_another_node"]
        22
    """
    first, second = (with_choice(run, run_code) for run in _chosen(a, b, results))
    traces = [run.facts.get("trace", {}) for run in (first, second)]
    if traces[0].get("content_hash") != traces[1].get("content_hash"):
        raise InputError(
            f"the two runs replayed different traces ({first.label}; {second.label})",
            hint="decisions can be compared for the same workload only",
        )
    check_experiment_exists(experiment)
    try:
        first, second = (recall(run, experiment=experiment, data=data) for run in (first, second))
    except InputError as error:
        notes = fallback_note(error), "Only pods are compared, because no decisions were stored (decisions: none)."
        return RunDiff(first, second, None, (), *_outcomes(first, second, 0), notes=notes)
    choices = RecordedChoices.of(first), RecordedChoices.of(second)
    pairs = list(_differing(_Attempts(first, choices[0]), _Attempts(second, choices[1])))
    shown = tuple(_explain_pairs(first, second, pairs[:count], choices, experiment, data)) if count else ()
    pods, counts = _outcomes(first, second, choices[0].offset_us - choices[1].offset_us)
    return RunDiff(first, second, len(pairs), shown, pods, counts, any(each.is_counted for each in choices))


# -- which runs ---------------------------------------------------------------------------------------------


def _chosen(a: Selection, b: Selection, results: Path | str | None) -> tuple[RecordedRun, RecordedRun]:
    if results is None:
        if isinstance(a, Mapping) or isinstance(b, Mapping):
            raise InputError("selecting runs by axis values requires a result directory", hint="give results=")
        return find_run(a), find_run(b)
    if isinstance(a, Mapping) and isinstance(b, Mapping):
        return _matching(Path(results), a, b)
    first, second = (
        find_run(results, axes=side) if isinstance(side, Mapping) else find_run(results, str(side)) for side in (a, b)
    )
    return first, second


def _matching(results: Path, a: Mapping[str, Any], b: Mapping[str, Any]) -> tuple[RecordedRun, RecordedRun]:
    """Find the first two finished runs that match the selections and agree on all other axes."""
    directory, _ = open_directory(results)
    cells = cells_of(directory)
    wanted = [{axis: str(value) for axis, value in side.items()} for side in (a, b)]
    for side in wanted:
        check_known(directory, side, cells)
    cells = [cell for cell in cells if directory.state(cell.run_id) == "done"]
    for first in cells:
        if any(first.axes.get(axis) != value for axis, value in wanted[0].items()):
            continue
        free = {axis: value for axis, value in first.axes.items() if axis not in wanted[0] and axis not in wanted[1]}
        if fitting := [second for second in cells if second.axes.items() >= (free | wanted[1]).items()]:
            return first, min(fitting, key=lambda second: len(second.axes.items() - first.axes.items()))
    raise InputError(
        "no two finished runs match the selection and agree on all other axes",
        where=str(results),
        hint="`ksched results DIR` lists the runs; name more axes on both sides",
    )


# -- which decisions ----------------------------------------------------------------------------------------


class _Attempts:
    """The stored decisions of a run, identified across runs. A name is not enough: a resubmitted pod keeps its name."""

    def __init__(self, run: RecordedRun, choices: RecordedChoices) -> None:
        by_name: dict[str, list[tuple[Any, ...]]] = {}
        for row in zip(
            *read_table(run.folder, "pods", ["pod", "t_create_us", *_KEY]).to_pydict().values(), strict=True
        ):
            by_name.setdefault(row[0], []).append(row[1:])
        self.offset_us = choices.offset_us
        self.rows: dict[_AttemptKey, Streak] = {}
        self._counted: dict[Hashable, list[Streak]] = {}
        seen: Counter[Hashable] = Counter()
        for streak in choices.streaks():
            choice = streak.choice
            pods = by_name.get(choice.pod) or [(0, choice.pod)]
            pod = pods[bisect_right(pods, choice.t_us, key=itemgetter(0)) - 1][1:]
            seen[pod, choice.attempt] += 1
            self.rows[pod, choice.attempt, seen[pod, choice.attempt]] = streak
            if streak.length > 1:
                self._counted.setdefault(pod, []).append(streak)

    def counted_in(self, key: _AttemptKey) -> int | None:
        """Return the ``seq`` of the failure that an attempt without a row repeats, if any."""
        pod, attempt, _ = key
        streaks = self._counted.get(pod, [])
        after = bisect_right(streaks, attempt, key=lambda streak: streak.choice.attempt)
        return streaks[after - 1].number if after and attempt in streaks[after - 1].attempts else None

    def result(self, key: _AttemptKey) -> tuple[int, str, str | None]:
        choice = self.rows[key].choice
        return choice.t_us - self.offset_us, choice.result, choice.node


def _differing(a: _Attempts, b: _Attempts) -> Iterator[tuple[int | None, int | None]]:
    """Yield the numbers of the decisions that differ in time, result or node, in the order of a; then b's others.

    A counted repeat has no time, so it differs only from a placement.
    """
    for key, streak in a.rows.items():
        if key in b.rows:
            if a.result(key) != b.result(key):
                yield streak.number, b.rows[key].number
        elif (repeated := b.counted_in(key)) is None or streak.choice.node is not None:
            yield streak.number, repeated
    for key, streak in b.rows.items():
        if key not in a.rows and ((repeated := a.counted_in(key)) is None or streak.choice.node is not None):
            yield repeated, streak.number


def _explain_pairs(
    a: RecordedRun,
    b: RecordedRun,
    pairs: list[tuple[int | None, int | None]],
    choices: tuple[RecordedChoices, RecordedChoices],
    experiment: Path | str | None,
    data: Path | str | None,
) -> Iterator[DecisionDiff]:
    """Explain every pair of decisions, each in its own run."""
    explainers = RunExplainer(a, choices[0], experiment, data), RunExplainer(b, choices[1], experiment, data)
    for numbers in pairs:
        mine, other = (None if n is None else c.at(n) for n, c in zip(numbers, choices, strict=True))
        if numbers[0] is None or numbers[1] is None:
            yield DecisionDiff(numbers, mine, other)
            continue
        first, second = explainers[0].explain(numbers[0]), explainers[1].explain(numbers[1])
        state = {}
        if first.nodes is not None and second.nodes is not None:
            involved = [choice.node for choice in (mine, other) if choice is not None and choice.node is not None]
            state = {name: (_free(first.nodes, name), _free(second.nodes, name)) for name in involved}
        rows = tuple(compared(first.explanation, second.explanation))
        yield DecisionDiff(numbers, mine, other, rows, state, _notes(first.explanation.notes, second.explanation.notes))


def _notes(a: tuple[str, ...], b: tuple[str, ...]) -> tuple[str, ...]:
    """Merge the notes of both sides, and label those that concern only one."""
    return (*(note if note in b else f"a: {note}" for note in a), *(f"b: {note}" for note in b if note not in a))


def _free(nodes: pd.DataFrame, node: str) -> dict[str, int]:
    """Return a node's free cpu_milli, memory_b, ..., gpu_milli; nothing if only the other run has that node."""
    if node not in nodes.index:
        return {}
    return {name.removesuffix(_FREE): int(nodes[name][node]) for name in nodes.columns if name.endswith(_FREE)}


# -- what followed ------------------------------------------------------------------------------------------


def _outcomes(a: RecordedRun, b: RecordedRun, offset_us: int) -> tuple[pd.DataFrame, dict[str, int]]:
    import pandas as pd

    frames = [pd.DataFrame(read_table(run.folder, "pods", [*_KEY, *_OUTCOME]).to_pydict()) for run in (a, b)]
    for frame in frames:
        frame["t_scheduled_us"] = frame["t_scheduled_us"].astype("Int64")
    both = frames[0].merge(frames[1], on=_KEY, how="outer", suffixes=("_a", "_b"), indicator=True, sort=False)
    placed = [both[f"t_scheduled_us_{side}"].notna() for side in "ab"]
    paired, on_both = both["_merge"] == "both", placed[0] & placed[1]
    elsewhere = on_both & (both["node_a"] != both["node_b"])
    delay = both["t_scheduled_us_a"] - both["t_scheduled_us_b"]
    later = on_both & ~elsewhere & (delay != offset_us).fillna(False).astype(bool)
    ended = paired & ~(placed[0] ^ placed[1]) & ~elsewhere & ~later & (both["outcome_a"] != both["outcome_b"])
    counts = {
        "pods": len(both),
        "only_in_a": int((both["_merge"] == "left_only").sum()),
        "only_in_b": int((both["_merge"] == "right_only").sum()),
        "scheduled_only_in_a": int((paired & placed[0] & ~placed[1]).sum()),
        "scheduled_only_in_b": int((paired & placed[1] & ~placed[0]).sum()),
        "on_another_node": int(elsewhere.sum()),
        "at_another_time": int(later.sum()),
        "other_outcome": int(ended.sum()),
    }
    changed = both[~paired | (placed[0] ^ placed[1]) | elsewhere | later | ended].drop(columns="_merge")
    return changed.sort_values(_KEY, kind="stable", ignore_index=True), counts
