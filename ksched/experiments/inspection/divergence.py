"""The first decision at which two policies diverge, with both evaluations of the nodes.

Up to their first different choice two runs of one workload are the same run, so both policies faced the same state.
``divergence.json`` in a result directory keeps, for every policy, its first departure from the baseline::

    {"version": 1,
     "key": "...",                      hash of the runs it was made from; another hash: it is made again
     "left_out": 0,                     policies for which nothing was computed because there are very many
     "entries": [{
       "policy": {"policy": "best-fit"},       the axes whose values tell a policy from the baseline, and their values
       "baseline": {"policy": "default"},      the same axes of the baseline
       "workload": {"trace": "openb"},         all other axes but the seed; {} where there are none
       "seed": 42, "trace": "openb",           the first seed that both have finished; the trace's own name
       "run": "<run id>", "baseline_run": "<run id>",
       "decisions": [812, 815],                how many decisions each run made, policy first
       "decision": 17,                         `seq` of it in the tables `decisions` of both; null: they never part,
                                               and then everything below is null too, and "rows" is empty
                                               (also null, with a "pod", if it was found in the tables `pods` alone)
       "time_us": 3000000, "pod": "default/w3-0", "attempt": 1,
       "node": "n4", "baseline_node": "n1",    what each chose; null: no node
       "nodes": 100,                           nodes of the cluster
       "feasible": [12, 12],                   how many could run the pod, policy first
       "note": "",                             a sentence where something is special, else ""
       "rows": [{                              both choices, then each one's next best; at most 8
         "node": "n4",
         "policy":   {"feasible": true, "looked_at": true, "reason": "", "total": 640,
                      "scores": {"FreeMemory": {"raw": 31.0, "normalized": 31, "weight": 5, "points": 155}}},
         "baseline": {"feasible": true, "looked_at": true, "reason": "", "total": 612, "scores": {...}}}],
       "after_tie": null}]}                    see below

A raw score that is no finite number is null. ``total`` is null and ``scores`` is empty for a node that is not
feasible; ``reason`` then says which filter rejected it and why. ``looked_at`` is false for a node that
percentageOfNodesToScore left out of the search.

If both policies give both chosen nodes equal totals, only the tie-break differs, which explains nothing. ``after_tie``
then has the keys from "decision" to "rows" for the first decision that a filter or score causes; null if none follows
soon. The runs have diverged by then, so it is a decision of the policy's run, which the baseline evaluates there.

Runs with ``decisions: none`` are simulated again up to their first different binding, if that is early enough.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from contextlib import closing, suppress
from dataclasses import asdict, dataclass, replace
from functools import cache, partial
from itertools import chain
from operator import itemgetter
from pathlib import Path
from typing import Any, NamedTuple

import pyarrow.compute as pc

from ksched.common.files import read_json
from ksched.common.plugin_warnings import silenced
from ksched.common.pool import Pool
from ksched.common.result_directory.consent import may_run
from ksched.common.result_directory.layout import ResultDirectory
from ksched.errors import InputError
from ksched.experiments.file import SEED
from ksched.experiments.identity import canonical_json, sha256
from ksched.experiments.inspection.diff import Row, compared
from ksched.experiments.inspection.explain import RunExplainer
from ksched.experiments.inspection.queries import LoopAnswers
from ksched.experiments.inspection.recorded_choices import RecordedChoice, RecordedChoices, recall
from ksched.experiments.inspection.reopen import RecordedRun, cells_of, check_known, read_table
from ksched.experiments.inspection.same_run import bindings
from ksched.experiments.inspection.session import session_of
from ksched.experiments.inspection.specs import ReadStudy, read_study, spec_of
from ksched.experiments.store import ResultStore, pretty_json
from ksched.experiments.worker_process import prepare_for_runs
from ksched.framework.configure.private_copy import own_copy
from ksched.framework.explain.explanation import Explanation

FILE = "divergence.json"
VERSION = 1
MOST = 50
"""The most divergences that are computed, since a sweep may have hundreds of policies."""
MAX_PODS, MAX_ATTEMPTS = 2_000, 200_000
"""Limits on the part of a run without decisions that is simulated again."""
MAX_AFTER_TIE = 100
"""The most decisions to examine after a tie, since each is evaluated twice."""


@dataclass(frozen=True)
class Divergence:
    """The first decision in which two runs differ; the fields are those of an entry of ``divergence.json``."""

    decision: int | None
    time_us: int
    pod: str
    attempt: int
    node: str | None
    baseline_node: str | None
    nodes: int
    feasible: tuple[int, int]
    note: str
    rows: tuple[Row, ...]
    after_tie: Divergence | None = None

    @property
    def is_tie(self) -> bool:
        """Whether each policy gives the two chosen nodes the same total."""
        return is_tie(self.rows, (self.node, self.baseline_node))


def is_tie(rows: Iterable[Row], nodes: Collection[str | None]) -> bool:
    """Return whether each of two policies gives the two ``nodes`` that they chose the same total."""
    chosen = [row for row in rows if row.node in nodes]
    if len(chosen) < 2:
        return False
    # Each node was chosen by one policy, so equal totals are not those of rejected nodes.
    first, second = chosen
    return first.policy.total == second.policy.total and first.baseline.total == second.baseline.total


@dataclass(frozen=True)
class Pair:
    """A run, the baseline run that it is compared with, and their axis values."""

    run: RecordedRun
    baseline: RecordedRun
    policy_axes: tuple[str, ...]


def divergences(
    results: Path | str | ResultDirectory, baseline: Mapping[str, str] | None = None, *, jobs: int = 1
) -> list[dict[str, Any]]:
    """Find each policy's first divergence from the baseline, per workload, on the first seed both finished.

    Args:
        results: A result directory.
        baseline: Axis -> value. By default the experiment's, and then the result is cached in ``divergence.json``.
        jobs: The number of processes that analyse workloads; 1 runs in this one.

    Returns:
        One entry per policy and workload. ``help(ksched.experiments.inspection.divergence)`` lists the keys.
        The list is empty
        if the baseline has no finished run.

    Raises:
        InputError: The baseline names an unknown axis or value.

    Examples:
        >>> (entry,) = ksched.divergences("results/example")
        >>> entry["decision"], entry["node"], entry["baseline_node"]
        (0, 't4-0', 'a100-0')
    """
    directory = results if isinstance(results, ResultDirectory) else ResultDirectory(Path(results))
    pairs = list(_pairs(directory, baseline))
    if baseline is not None:
        check_known(directory, {axis: str(value) for axis, value in baseline.items()}, cells_of(directory))
        return _entries(pairs[:MOST])
    key = sha256(canonical_json([VERSION, [[p.run.run_id, p.baseline.run_id, dict(p.run.axes)] for p in pairs]]))
    kept = read_json(directory.root / FILE)
    if kept.get("key") != key:
        entries = _entries(pairs[:MOST], jobs, kept.get("entries", ()) if kept.get("version") == VERSION else ())
        kept = {"version": VERSION, "key": key, "left_out": max(0, len(pairs) - MOST), "entries": entries}
        if may_run(directory.root):  # otherwise they may lack what a replay would add
            ResultStore(directory.root).write(directory.root / FILE, pretty_json(kept))
    return list(kept["entries"])


def some_divergences(
    directory: Path, baseline: Mapping[str, str] | None, is_wanted: Callable[[Mapping[str, str]], bool]
) -> list[dict[str, Any]]:
    """Find the entries of :func:`divergences` for the cells whose axes are wanted. They are not cached."""
    return _entries([pair for pair in _pairs(ResultDirectory(directory), baseline) if is_wanted(pair.run.axes)])


def _pairs(directory: ResultDirectory, given: Mapping[str, str] | None) -> Iterator[Pair]:
    """Pair each policy and workload with the baseline on the first seed both finished, in plan order."""
    baseline = {str(a): str(v) for a, v in (given or directory.plan().get("baseline") or {}).items()}
    finished = [cell for cell in cells_of(directory, planned_only=True) if directory.state(cell.run_id) == "done"]
    by_axes = {frozenset(cell.axes.items()): cell for cell in finished}
    seen = set()
    for cell in finished:
        other = by_axes.get(frozenset({**cell.axes, **baseline}.items()))
        question = frozenset((axis, value) for axis, value in cell.axes.items() if axis != SEED)
        if other is None or other.axes == cell.axes or question in seen:
            continue
        seen.add(question)
        yield Pair(cell, other, tuple(baseline))


def _entries(pairs: list[Pair], jobs: int = 1, earlier: Iterable[dict[str, Any]] = ()) -> list[dict[str, Any]]:
    """Build the entry of each pair. What ``earlier`` entries found for the same two runs still holds."""
    by_runs = {(entry["run"], entry["baseline_run"]): entry for entry in earlier}
    entries: dict[Pair, dict[str, Any]] = {}
    by_baseline: dict[str, list[Pair]] = {}
    for pair in pairs:
        if known := by_runs.get((pair.run.run_id, pair.baseline.run_id)):
            entries[pair] = known | _place(pair)
        else:
            by_baseline.setdefault(pair.baseline.run_id, []).append(pair)
    groups = list(by_baseline.values())
    if jobs > 1 and len(groups) > 1:
        # A separate process also keeps the simulations' memory out of this one.
        with Pool(prepare_for_runs) as pool:
            replies = dict(pool.map(enumerate(partial(_entries_of_group, group) for group in groups), jobs))
        for reply in replies.values():
            if reply.error or reply.failure:
                raise reply.error or InputError(f"the first divergence cannot be found: {reply.failure}")
        found = [replies[number].value for number in range(len(groups))]
    else:
        found = [_entries_of_group(group) for group in groups]
    entries |= dict(zip(chain.from_iterable(groups), chain.from_iterable(found), strict=True))
    return [entries[pair] for pair in pairs]


def _entries_of_group(group: list[Pair], *_: object) -> list[dict[str, Any]]:
    """Build the entries of pairs that share a baseline."""
    return list(map(_entry, group, _divergences([pair.run for pair in group], group[0].baseline)))


def _divergences(runs: list[RecordedRun], baseline: RecordedRun) -> list[Divergence | None]:
    """Find the first divergence of several runs from one baseline."""
    found: dict[RecordedRun, Divergence | None] = dict.fromkeys(runs)
    until_us: dict[RecordedRun, int] = {}
    for run in runs:
        if not (run.omits_decisions or baseline.omits_decisions):
            until_us[run] = 0
        elif (binding := _first_different_binding(run, baseline)) is not None:
            found[run] = binding
            if run.facts.get("sets_requests"):  # its pods differ, so no filter or score explains the difference
                continue
            if _is_early(run, binding.time_us) and _is_early(baseline, binding.time_us):
                until_us[run] = binding.time_us
    if not until_us:
        return list(found.values())
    read = cache(read_study)
    likely = {run: [(one.pod, one.time_us)] if (one := found[run]) else [] for run in until_us}
    theirs = _side(baseline, max(until_us.values()), [*chain.from_iterable(likely.values())], read)
    if theirs is None:
        return list(found.values())
    departures = []
    for run, time_us in until_us.items():
        if (mine := _side(run, time_us, likely[run], read)) is not None:
            number = mine.choices.first_difference(theirs.choices)
            # A recovered table ends early, which is no difference.
            if number is not None and (found[run] is None or number < min(mine.choices.total, theirs.choices.total)):
                departures.append((number, run, mine))
    # The baseline is simulated once, so divergences from it are visited in order of time.
    with silenced(), closing(theirs.explainer):
        for number, run, mine in sorted(departures, key=itemgetter(0)):
            with closing(mine.explainer):
                first = _divergence(mine, theirs, number)
            if first.is_tie:
                first = replace(first, after_tie=_after_tie(mine.run, theirs.run, number))
            found[run] = first
    return list(found.values())


def _after_tie(run: RecordedRun, baseline: RecordedRun, tie: int) -> Divergence | None:
    """Follow a run from a tie to the first decision that the baseline's filters or scores would make differently."""
    if run.spec is None or baseline.spec is None or baseline.spec.scheduler is None:
        return None  # an input is missing, or its code may not run
    # The tie is still worth reporting if the run cannot be followed.
    with suppress(InputError), closing(session_of(run, run.spec)) as session:
        with own_copy():
            configuration = baseline.spec.scheduler.load_for_run()
        session.run_to(decision=tie + 1)
        while not session.over and session.position <= tie + MAX_AFTER_TIE:
            mine = session.explain()
            theirs = session.what_if(profile=configuration)
            if mine.decision.node != theirs.decision.node:
                found = _in_one_state(session.position, mine, theirs)
                if not found.is_tie:
                    return found
            session.step()
    return None


def _in_one_state(number: int, mine: Explanation, theirs: Explanation) -> Divergence:
    decision = mine.decision
    return Divergence(
        decision=number,
        time_us=decision.time_ns // 1000,
        pod=decision.pod.key,
        attempt=decision.attempt,
        node=decision.node,
        baseline_node=theirs.decision.node,
        nodes=len(mine.nodes),
        feasible=(decision.feasible, theirs.decision.feasible),
        note="",
        rows=tuple(compared(mine, theirs)),
    )


class _Side(NamedTuple):
    run: RecordedRun
    choices: RecordedChoices
    explainer: RunExplainer


def _side(run: RecordedRun, until_us: int, likely: list[tuple[str, int]], read: ReadStudy) -> _Side | None:
    """Open a run's decisions up to a time. If that takes a replay, explain the ``likely`` pods and times in passing."""
    with suppress(InputError):  # the explainer reports it
        run = replace(run, spec=spec_of(run, read=read))
    answers = LoopAnswers(run, likely) if run.omits_decisions else None
    try:
        with silenced():
            recalled = run if answers is None else recall(run, until_us, watch=answers.watch)
    except InputError:
        return None
    choices = RecordedChoices.of(recalled)
    return _Side(run, choices, RunExplainer(recalled, choices, answers_of_recall=answers))


def _is_early(run: RecordedRun, time_us: int) -> bool:
    """Return whether a run is cheap to simulate up to a time."""
    pods = read_table(run.folder, "pods", ["t_create_us", "t_scheduled_us", "attempts"])
    attempts = pc.sum(pods["attempts"].filter(pc.less_equal(pods["t_scheduled_us"], time_us))).as_py() or 0
    return len(pods.filter(pc.less_equal(pods["t_create_us"], time_us))) <= MAX_PODS and attempts <= MAX_ATTEMPTS


def _first_different_binding(run: RecordedRun, baseline: RecordedRun) -> Divergence | None:
    """Find the earliest binding that only one of two runs has."""
    tables, columns = (bindings(run), bindings(baseline)), ["pod", "t_scheduled_us", "node"]
    unmatched = [
        (row, side)
        for side in (0, 1)
        for row in tables[side]
        .join(tables[1 - side].select(columns), columns, join_type="left anti", use_threads=False)
        .sort_by([("t_scheduled_us", "ascending"), ("row", "ascending")])[:1]
        .to_pylist()
    ]
    if not unmatched:
        return None
    first, side = min(unmatched, key=lambda each: (each[0]["t_scheduled_us"], each[0]["row"]))
    pod, time_us, other = first["pod"], first["t_scheduled_us"], tables[1 - side]
    is_same_pod = pc.and_(pc.equal(other["pod"], pod), pc.equal(other["t_scheduled_us"], time_us))
    nodes = first["node"], next(iter(other["node"].filter(is_same_pod).to_pylist()), None)
    note = "No decisions were stored; `ksched diff` simulates both runs again to explain the difference."
    return Divergence(None, time_us, pod, first["attempts"], nodes[side], nodes[1 - side], 0, (0, 0), note, ())


def _place(pair: Pair) -> dict[str, Any]:
    """Return the keys of an entry that say where its runs are in the experiment."""
    return {
        "policy": {axis: pair.run.axes[axis] for axis in pair.policy_axes},
        "baseline": {axis: pair.baseline.axes[axis] for axis in pair.policy_axes},
        "workload": {axis: value for axis, value in pair.run.axes.items() if axis not in (*pair.policy_axes, SEED)},
        "seed": int(pair.run.axes.get(SEED, pair.run.facts["seed"])),
    }


def _entry(pair: Pair, divergence: Divergence | None) -> dict[str, Any]:
    found: dict[str, Any] = dict.fromkeys(Divergence.__dataclass_fields__)
    found |= {"rows": [], "note": ""} if divergence is None else asdict(divergence)
    return {
        **_place(pair),
        "trace": str(pair.run.facts["trace"]["name"]),
        "run": pair.run.run_id,
        "baseline_run": pair.baseline.run_id,
        "decisions": [
            run.facts["attempts"] if "attempts" in run.facts else RecordedChoices.of(run).total
            for run in (pair.run, pair.baseline)
        ],
        **found,
    }


def _divergence(policy: _Side, baseline: _Side, number: int) -> Divergence:
    choices = policy.choices, baseline.choices
    mine, other = (side.at(number) for side in choices)
    shown = (
        mine or other or RecordedChoice(0, "", 0, "", None)
    )  # one run has ended, and the other only repeats failures
    choice = number, shown.t_us, shown.pod, shown.attempt, mine.node if mine else None, other.node if other else None
    note = _note(mine, other)
    for name, side in zip(("the policy", "the baseline"), choices, strict=True):
        if side.at(number) is None and number < side.total:
            note = f"{name} repeats an earlier failure"
    if note:
        return Divergence(*choice, nodes=0, feasible=(0, 0), note=note, rows=())
    b, nodes_b = baseline.explainer.explain(number)
    a, nodes_a = policy.explainer.explain(number)
    rows: tuple[Row, ...] = ()
    if nodes_a is None or nodes_b is None:
        note = (a if nodes_a is None else b).notes[0]
    else:
        rows = tuple(compared(a, b))
        if not nodes_a.equals(nodes_b):
            note = "the node states already differ because of an earlier side effect, such as a preemption"
    feasible = (a.decision.feasible, b.decision.feasible)
    return Divergence(*choice, nodes=len(a.nodes), feasible=feasible, note=note, rows=rows)


def _note(mine: RecordedChoice | None, other: RecordedChoice | None) -> str:
    """Return why two decisions are not comparable node by node; "" if they are."""
    if mine is None or other is None:
        return f"{'the policy' if mine is None else 'the baseline'} makes no further decision"
    if mine.pod != other.pod:
        return f"the queue order differs: the baseline schedules {other.pod}"
    if (mine.t_us, mine.attempt) != (other.t_us, other.attempt):
        digits = 3 if abs(mine.t_us - other.t_us) < 1e6 else 0
        where = "" if other.node in (None, mine.node) else f", on {other.node}"
        when = f"{other.t_us / 1e6:,.{digits}f} s (attempt {other.attempt})"
        return f"the baseline schedules it at another time, {when}{where}"
    return ""
