"""``ksched.Objective``: check the arguments, pack candidates, and hand them to workers."""

from __future__ import annotations

import math
import os
import sys
import tempfile
import uuid
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import suppress
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any, Literal, Self

from pydantic import ValidationError

from ksched.common.documents import merge
from ksched.common.limits import parse_time_limit
from ksched.common.warning_record import unseen, warning_line
from ksched.errors import InputError
from ksched.experiments.dask_cluster import connect
from ksched.experiments.evaluation.search import plan_search, primary_metric, search_experiment
from ksched.experiments.executors import PROCESSES, default_jobs
from ksched.experiments.file import SEED, Experiment, plain_keys, with_own_replicates
from ksched.experiments.inline import Inputs
from ksched.experiments.study.metrics import experiment_metrics, goal_of
from ksched.experiments.study.planner import StudyPlanner, to_stderr
from ksched.experiments.workloads import TraceFragment
from ksched.objective import metric_pickling
from ksched.objective.outcome import BASELINE, CALLER, Candidate, Outcome, Problem
from ksched.objective.workers import Workers
from ksched.objects.machinery.quantity import Quantity
from ksched.report.analysis.primary import references_in
from ksched.report.metrics.registry import Function, Metric, all_metrics
from ksched.traces.edit import edit_trace
from ksched.traces.edit.own_cluster import OwnCluster
from ksched.traces.replicates import RECORDED_SEED
from ksched.traces.sources import load_to_edit

_SOURCE = "candidate.py"
_MAX_COPIED = 4
_copied: dict[str, Workers] = {}
"""The workers of the objectives last unpickled here, since Dask and process pools send a copy with every task."""


class Objective:
    """A function from a candidate policy to an :class:`~ksched.objective.Outcome`.

    A candidate is a policy as :func:`ksched.evaluate` takes it, a Python file, or source text. It runs in a process of
    its own. One that fails, breaks a rule or a limit, or does less work than the baseline gets the worst value and
    an error text. This is not a security sandbox: a candidate has your rights.

    Args:
        workload: As for :func:`ksched.evaluate`.
        nodes: A node table, which replaces the workload's own nodes.
        metric: The metric to optimize: a name, a reference, or a metric with a direction. By default, it is the
            primary metric of a comparison of node scores. A workload with several goals, such as deadlines, needs it.
        metrics: Further metrics for ``outcome.metrics``: names, references or functions.
        limits: The worst acceptable value of some metrics, by name: a number, or "baseline" for the baseline's.
            ``{"preferences_met": 90}`` makes it an error to meet fewer than 90% of the preferences.
            The default limits of a comparison apply too, and ``risk_limits`` changes them.
        baseline: The policy whose work and quotas a candidate must match. By default, it is that of a comparison.
        holdout: The number of last seeds that only :attr:`held_out` uses.
        time_limit: The wall-clock time for all runs of a candidate.
        memory_limit: The memory that a candidate's runs may allocate (enforced on Linux).
        isolate: Whether each candidate gets a new process. With False they share one until one fails, as the
            policies of :func:`ksched.evaluate` do. That is faster, by seconds on macOS and Windows, but a candidate
            that patches a library affects later ones.
        data: The folder of public traces (default: $KSCHED_DATA).
        **keys: As for :func:`ksched.evaluate`. A candidate differs from the baseline as much as in a comparison.

    Attributes:
        direction: "minimize" or "maximize".
        notes: What the import of the workload inferred, changed or left out. They are also printed.
        seeds: The seeds that candidates are measured on.

    Raises:
        InputError: An argument is invalid, or the baseline failed.

    Examples:
        >>> jobs = [{"submit": 0, "run": 60, "cpu": 4, "mem_gb": 1}] * 2
        >>> with ksched.Objective(jobs, nodes=[{"name": "a", "cpu": 4, "mem_gb": 8}], time_limit="1m") as objective:
        ...     print(objective("BestFit").value, objective("NoSuchPlugin").value)
        30.0 inf
    """

    def __init__(
        self,
        workload: Any = None,
        *,
        nodes: Any = None,
        metric: str | Metric | None = None,
        metrics: Iterable[str | Metric | Function] = ("completed_jobs", "job_completion_mean", "job_wait_mean"),
        limits: Mapping[str, float | Literal["baseline"]] | None = None,
        baseline: Any = None,
        holdout: int = 0,
        time_limit: str | float = "10m",
        memory_limit: str | int = "4Gi",
        isolate: bool = True,
        data: Path | str | None = None,
        **keys: Any,
    ) -> None:
        if "policy" in keys or "policy" in (keys.get("axes") or ()):
            raise InputError("an objective has no 'policy'", where=CALLER, hint="call it with one, or pass baseline=")
        if not isinstance(metrics, Iterable):
            raise InputError("metrics= is a list of metrics", where=CALLER, hint="for none, pass metrics=[]")
        time_limit_s, memory = parse_time_limit(time_limit, CALLER), _memory_limit(memory_limit)
        given = [*([] if metric is None else [metric]), *([metrics] if isinstance(metrics, str) else metrics)]
        texts, functions = _named(given)
        keys = {"name": "objective", **keys}
        if references := references_in(texts):  # so that a limit can use the name of such a metric
            keys["metrics"] = references
        if limits is not None:
            keys["limits"] = limits
        if "rivals" in keys:
            raise InputError("an objective has no 'rivals'", where=CALLER, hint="call it with each of them")
        is_automatic = metric is None and not keys.get("primary")
        if metric is not None:
            keys["primary"] = texts[:1]
        unresolved = search_experiment(BASELINE, baseline, workload, nodes, keys, CALLER)
        planner = plan_search(unresolved, data, functions, notify=to_stderr)
        experiment = _of_baseline(planner, holds_out=bool(holdout))
        keys = _with_traces(_with_price_edit(experiment.document.data), partial(_prepared, data=data))
        if metric is None:
            texts.insert(0, primary_metric(planner, CALLER, "metric="))
        experiment_metrics(experiment, functions, texts, CALLER)
        better = goal_of(experiment, texts[0], functions, CALLER).better
        planner.check_limits()
        seeds = tuple(experiment.axis_values[SEED])
        if not isinstance(holdout, int) or not 0 <= holdout < len(seeds):
            raise InputError(
                f"holdout={holdout!r}: expected a number from 0 to {len(seeds) - 1}",
                where=CALLER,
                hint="it counts seeds; for more, pass replicates={'draws': 8} or seed=range(1, 9)",
            )
        self.direction: Literal["minimize", "maximize"] = "minimize" if better == "lower" else "maximize"
        self._held_out_seeds = seeds[len(seeds) - holdout :]
        self._set_up(
            Problem(
                keys=keys,
                metric=texts[0],
                metrics=tuple(texts[1:]),
                functions=metric_pickling.dumps(functions),
                seeds=seeds[: len(seeds) - holdout],
                folder=Path.cwd(),
                data=None if data is None else Path(data),
                import_path=tuple(map(os.path.abspath, sys.path)),
                time_limit_s=time_limit_s,
                memory_limit=memory,
                isolate=isolate,
                has_default_metric=is_automatic,
                baseline=planner.study and planner.study.baseline,
                obstacles=planner.study and planner.study.obstacles,
                choices=planner.experiment.choices,
            )
        )
        self.notes = self._workers.notes
        sys.stderr.writelines(f"trace: {note}\n" for note in self.notes)
        self._warn(self._workers.warnings)

    def _set_up(self, problem: Problem) -> None:
        self._problem, self._id, self._workers = problem, uuid.uuid4().hex, Workers(problem)
        self._baseline = self._workers.baseline
        self.seeds = [int(seed) for seed in problem.seeds]
        self._held_out: Objective | None = None
        self._warned: set[str] = set()

    def _warn(self, warnings: Iterable[str]) -> None:
        """Print each warning once: a search repeats a mistake in many candidates."""
        for line in map(warning_line, unseen(warnings, self._warned)):
            if line not in self.notes:  # those of the import were printed with its notes
                sys.stderr.write(f"{line}\n")

    @property
    def held_out(self) -> Objective:
        """The same objective on the seeds that ``holdout`` keeps from the search."""
        if not self._held_out_seeds:
            raise InputError("no seeds are held out", where=CALLER, hint="pass holdout=2, for example")
        if self._held_out is None:
            other = object.__new__(Objective)
            other.direction = self.direction
            other.notes = self.notes
            other._held_out_seeds = ()
            other._set_up(replace(self._problem, seeds=self._held_out_seeds))
            other._warned = self._warned
            self._held_out = other
        return self._held_out

    def __call__(self, candidate: Any) -> Outcome:
        """Evaluate one candidate.

        Args:
            candidate: A policy, a Python file, or source text.

        Returns:
            Its outcome. A failure is reported there, not raised.
        """
        return self.map([candidate], jobs=1)[0]

    def map(self, candidates: Iterable[Any], *, jobs: int | None = None, executor: str = PROCESSES) -> list[Outcome]:
        """Evaluate candidates in parallel.

        Args:
            candidates: The candidates.
            jobs: The number of worker processes (default: one per CPU).
            executor: "processes" or "dask://HOST:PORT". Dask workers need this process's temporary and working folders.

        Returns:
            An outcome for each candidate, in the same order.

        Raises:
            InputError: An argument is invalid. The failure of a candidate is reported in its outcome.
        """
        if isinstance(candidates, str | Mapping) or not isinstance(candidates, Iterable):
            raise InputError("map takes a list of candidates", where=CALLER, hint="for one, call objective(candidate)")
        if jobs is not None and not (isinstance(jobs, int) and jobs > 0):
            raise InputError(f"jobs={jobs!r}: expected a positive number of worker processes", where=CALLER)
        answers: dict[int, Outcome | str] = {}

        def packed() -> Iterator[tuple[int, Candidate]]:
            for number, candidate in enumerate(candidates):
                try:
                    yield number, _pack(candidate)
                except InputError as error:
                    answers[number] = str(error)
                except (TypeError, RecursionError) as error:
                    answers[number] = f"the candidate is not a plugin or plain data: {error}"

        answers.update(self._answers(packed(), jobs, executor))
        worst = math.inf if self.direction == "minimize" else -math.inf
        outcomes = [Outcome(worst, one) if isinstance(one, str) else one for _, one in sorted(answers.items())]
        for outcome in outcomes:
            self._warn(outcome.warnings)
        return outcomes

    def _answers(
        self, candidates: Iterable[tuple[int, Candidate]], jobs: int | None, executor: str
    ) -> dict[int, Outcome | str]:
        if executor == PROCESSES:
            return dict(self._workers.answers(candidates, jobs or default_jobs()))
        if not (isinstance(executor, str) and executor.startswith("dask://")):
            raise InputError(f"there is no executor {executor!r}", hint=f"use {PROCESSES} or dask://HOST:PORT")
        with connect(executor.removeprefix("dask://")) as client:
            futures = [client.submit(self._answer, numbered, pure=False) for numbered in candidates]
            return dict(client.gather(futures))

    def _answer(self, numbered: tuple[int, Candidate]) -> tuple[int, Outcome | str]:
        (answer,) = self._workers.answers([numbered], 1)
        return answer

    def close(self) -> None:
        """Stop the worker processes, as the end of Python does. A later call starts new ones."""
        self._workers.close()
        if self._held_out is not None:
            self._held_out.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def __getstate__(self) -> dict[str, Any]:
        return {name: value for name, value in vars(self).items() if name != "_workers"}

    def __setstate__(self, state: dict[str, Any]) -> None:
        vars(self).update(state)
        self._workers = _copied.setdefault(self._id, Workers(self._problem, self._baseline))
        for key in list(_copied)[:-_MAX_COPIED]:
            with suppress(KeyError):  # another thread was first
                del _copied[key]

    def __repr__(self) -> str:
        return f"<Objective: {self.direction} {self._problem.metric} on seeds {', '.join(self._problem.seeds)}>"


def _of_baseline(planner: StudyPlanner, *, holds_out: bool) -> Experiment:
    """Return the experiment of a settled search, with the baseline as its only policy."""
    if planner.study is None:
        return planner.experiment
    resolved = plain_keys(planner.experiment)
    axes = dict(resolved["axes"])
    axes["policy"] = {BASELINE: axes["policy"][resolved.pop("baseline")["policy"]]}
    if holds_out and axes.get(SEED) == [RECORDED_SEED]:  # only replicates can be held out
        del axes[SEED]
    return Inputs().experiment(resolved | {"axes": axes}, CALLER)


def _memory_limit(limit: str | int) -> int:
    try:
        size = Quantity.parse(limit).value()
    except (TypeError, ValueError) as error:
        raise InputError(str(error), where=CALLER, hint='write memory_limit="2Gi"') from None
    if size < 2**26:
        raise InputError("expected a memory limit of 64Mi or more", where=CALLER)
    return size


def _named(metrics: list[str | Metric | Function]) -> tuple[list[str], list[Metric]]:
    """Return the text that names each metric, and the objects among them that are not built in."""
    built_in = all_metrics()
    texts = []
    custom = {}
    for given in metrics:
        if isinstance(given, str):
            texts.append(given)
        elif isinstance(given, Metric) and built_in.get(given.name) is given:
            texts.append(given.name)
        else:
            *_, added = all_metrics([given]).values()
            texts.append(added.name)
            custom[added.name] = added
    return texts, list(custom.values())


def _with_traces(keys: dict[str, Any], change: Callable[[dict[str, Any]], dict[str, Any]]) -> dict[str, Any]:
    if "trace" in keys:
        return keys | {"trace": change(keys["trace"])}
    return keys | {"axes": keys["axes"] | {"trace": {name: change(one) for name, one in keys["axes"]["trace"].items()}}}


def _with_price_edit(keys: dict[str, Any]) -> dict[str, Any]:
    """Move a price table into the edits of the traces, so that it is read with their other files."""
    if not isinstance(keys.get("prices"), str):
        return keys
    others = {key: value for key, value in keys.items() if key != "prices"}
    return _with_traces(others, lambda trace: merge(trace, {"edit": {"prices": keys["prices"]}}))


def _prepared(trace: dict[str, Any], *, data: Path | str | None) -> dict[str, Any]:
    """Convert the files that a trace is read from once, here: their readers start threads, which rule out a fork."""
    trace = with_own_replicates(trace)
    with suppress(InputError, ValidationError):  # the workers report a mistake with its key
        given = TraceFragment.model_validate(trace)
        edits = given.edits(Path.cwd())
        reads_files = edits.join or edits.nodes or edits.cluster != OwnCluster() or isinstance(edits.prices, str)
        if given.name or (given.path and len(given.files) == 1 and reads_files):
            folder = None if data is None else Path(data)
            whole = load_to_edit(given.name or Path(given.files[0]), folder, gets_nodes=edits.replaces_nodes())
            if whole.manifest.generator is None:
                edited = edit_trace(whole, edits, data=folder)
                return Inputs().trace(edited) | {key: trace[key] for key in ("replay", "replicates") if key in trace}
    return trace


def _pack(candidate: Any) -> Candidate:
    """Convert a candidate to plain data, without running its source."""
    with tempfile.TemporaryDirectory(prefix="ksched-") as scratch:
        folder = Path(scratch)

        def stored(given: Any, name: str = _SOURCE) -> Any:
            if not isinstance(given, str) or not ("\n" in given or given.lstrip().startswith("class ")):
                return given
            (folder / name).write_bytes(given.encode(errors="backslashreplace"))
            return str(folder / name)

        if isinstance(candidate, list | tuple):
            candidate = [stored(one, f"candidate{number}.py") for number, one in enumerate(candidate, 1)]
        inputs = Inputs(folder)
        policy = inputs.as_submitted(stored(candidate), inputs.plain_policy)
        names = policy if isinstance(policy, list) else [policy]
        if not isinstance(policy, dict | None) and not all(isinstance(name, str) for name in names):
            raise InputError(f"{candidate!r:.80} is not a policy", hint="pass a plugin, a list of them, or source text")
        return Candidate(policy, scratch, {file.name: file.read_bytes() for file in folder.iterdir()})
