"""The result of ``ksched.evaluate``: tables, statistics, figures and explanations of one experiment."""

from __future__ import annotations

import io
import warnings
from collections.abc import Iterable, Sequence
from functools import cached_property
from pathlib import Path
from typing import TYPE_CHECKING, Any

import ksched
from ksched import report
from ksched.common.encoding import printable
from ksched.errors import LessWorkWarning
from ksched.question import IN_USE, PROVISIONED

if TYPE_CHECKING:
    import pandas as pd

    from ksched.common.terminal import Console
    from ksched.experiments.inspection.diff import RunDiff
    from ksched.experiments.inspection.life import Life
    from ksched.experiments.sweep import Sweep
    from ksched.framework.explain.explanation import Explanation
    from ksched.report.metrics.registry import Function, Metric

SUMMARY = (
    "submitted_jobs", "completed_jobs", "lost_jobs", "never_started_jobs", "job_completion_mean", "job_completion_p99",
    "job_wait_mean", "job_wait_p99", "makespan", "allocation_mean",
)  # fmt: skip
_USUAL = ("scheduled_pods", "failed_pods", "pending_mean", "pending_p99", "cost", "node_hours", *IN_USE, *PROVISIONED)
"""Further columns where no primary metric is named. Programs read them, so they must not depend on the question."""
_USUAL_WITH_TIMES = ("stranded_mean", "imbalance_mean")
_USUAL_WITHOUT_TIMES = ("stranded_final", "imbalance_final", "allocation_final")
_WIDTH = 110
_HTML = '<pre style="line-height: 1.25; white-space: pre; overflow-x: auto">{code}</pre>'


class Evaluation:
    """The results of an experiment. It can be passed wherever a result directory is expected.

    Attributes:
        sweep: The plan, and which runs were simulated (``sweep.result.done``) or reused (``sweep.result.kept``).

    Examples:
        >>> jobs = [{"job": name, "submit": 0, "run": 60, "cpu": 4, "mem_gb": 1} for name in "ab"]
        >>> result = ksched.evaluate("BestFit", jobs, nodes=[{"name": "n", "cpu": 4, "mem_gb": 8}], progress=False)
        >>> result.table("jobs", policy="BestFit")["jct_s"].tolist()
        [60.0, 120.0]
    """

    def __init__(self, sweep: Sweep, metrics: Iterable[Metric | Function] = ()) -> None:
        self.sweep = sweep
        self._directory = sweep.directory.absolute()
        self._results = sweep.own_results()
        self._metrics = tuple(metrics)

    @cached_property
    def directory(self) -> Path:
        """The result directory. Its first divergences, which take a re-simulation, are found on first use."""
        ksched.divergences(self._directory)
        return self._directory

    @cached_property
    def results(self) -> report.Results:
        """The runs, as :func:`ksched.open_results` returns them."""
        ksched.divergences(self._directory)
        return self._results

    @cached_property
    def comparison(self) -> report.Comparison:
        """Paired differences from the baseline; ``comparison.frame`` has the confidence intervals and p-values."""
        if any(run.deferred_tables for run in self._results.finished):
            return report.compare(self._results, metrics=self._metrics)
        return self._reported

    @cached_property
    def _reported(self) -> report.Comparison:
        from ksched.report.analysis.comparison import compare_for_report

        return compare_for_report(self._results, metrics=self._metrics)

    @property
    def answer(self) -> report.Answer:
        """The result, its evidence, its regressions, its assumptions and its warnings. ``print`` words them."""
        return self._reported.answer

    @property
    def notes(self) -> list[str]:
        """What the import of the workload inferred, changed or left out, as ``ksched traces import`` prints it."""
        return [note for one in self.sweep.plan.imports.values() for note in one.notes]

    def table(self, name: str, columns: Sequence[str] | None = None, **where: Any) -> pd.DataFrame:
        """Return a result table (jobs, pods, nodes, ...) of all runs, or of some.

        Args:
            name: The table.
            columns: The columns to read (default: all).
            **where: Values of axes, such as ``policy="mine"``.

        Returns:
            The rows, with a column for each axis.

        Raises:
            InputError: There is no such table, column or axis.
        """
        return self._results.table(name, columns, **where)

    def summary(self, metrics: Iterable[str] | str | None = None) -> pd.DataFrame:
        """Return one row per policy (and workload, if there are several) with each metric's mean over the seeds.

        Times are in seconds. The windows of a replay are measured together; over other seeds, a percentile is the mean
        of their percentiles.

        Args:
            metrics: The metrics to compute. The default is the job balance, JCT, wait, makespan, allocation, and the
                primary and custom metrics; without primary ones, also those of placement and cost. A metric with
                parts has a column for each, such as ``allocation_mean.cpu``.

        Returns:
            The table. ``attrs["less_work"]`` lists the rows of policies that did less work than another, if there are
            any. In a replay with times, each also causes a warning.

        Raises:
            InputError: A metric is unknown.
        """
        import pandas as pd

        from ksched.report.analysis.grid import Grid, baseline_of
        from ksched.report.analysis.limits import Limits
        from ksched.report.analysis.means import Key, Values
        from ksched.report.analysis.primary import limits_of, metrics_of

        if metrics is None:
            metrics = self._default_metrics()
        texts = [metrics] if isinstance(metrics, str) else metrics
        known, names = metrics_of(self._results, self._metrics, texts, where="summary")
        keys = [(name, part) for name, _, part in (text.partition(".") for text in names)]
        grid = Grid(self._results, baseline_of(self._results, None))
        limits = Limits(work=limits_of(self._results, known).work)
        values = Values({name: known[name] for name, _ in keys}.values(), limits)
        values.add(grid)
        rows = pd.DataFrame([(*key, mean) for key, mean in values.means().items()], columns=[*Key._fields, "mean"])
        rows["column"] = (rows["metric"] + "." + rows["part"]).str.removesuffix(".")
        columns: dict[str, None] = {}
        for name, part in keys:
            columns |= dict.fromkeys(rows["column"][(rows["metric"] == name) & ((rows["part"] == part) | (not part))])
        index = ["workload", "policy"] if len(grid.workloads) > 1 else ["policy"]
        table = rows.pivot_table("mean", index, "column", sort=False)[list(columns)].rename_axis(columns=None)
        for (policy, workload), (other, gap) in values.gaps_in_work(grid.policies).items():
            label, place = ((workload, policy), f" on {workload}") if len(index) > 1 else (policy, "")
            table.attrs.setdefault("less_work", []).append(label)
            if self._results.finished[0].pending_time_meaningful:
                text = f"{gap.fault(policy, other)}{place} ({gap.evidence}), so its times are not comparable"
                warnings.warn(text, LessWorkWarning, stacklevel=2)
        return table

    def _default_metrics(self) -> list[str]:
        """Name the metrics of :meth:`summary`, which include every one that the headline may have."""
        from ksched.report.analysis.primary import chosen_metrics, metrics_of, own_metrics, question_of
        from ksched.report.answer.columns import PREFERENCES, TIE_BREAKERS
        from ksched.report.metrics.totals import deciding_name

        named = metrics_of(self._results, self._metrics)
        if chosen_metrics(self._results):
            named = named._replace(names=())
        question = question_of(self._results, named)
        asked = [text.partition(".")[0] for text in (*question.metrics, *question.further)]
        names = [*SUMMARY, *asked]
        is_timed = any(run.pending_time_meaningful for run in self._results.finished)
        # The time of any timed replay may be open, and the headline then has a mean's total.
        names += [deciding_name(metric, is_timed) for name, metric in named.known.items() if name in asked]
        if not named.names:
            names += _USUAL_WITH_TIMES if is_timed else _USUAL_WITHOUT_TIMES
            names += [*_USUAL, *PREFERENCES, *TIE_BREAKERS]
        return names + sorted(metric.name for metric in own_metrics(named.known))

    def plugin_effects(self) -> pd.DataFrame:
        """Return what each filter and score did, pooled over each policy's runs.

        Returns:
            A row for each policy, plugin and point, with the columns of the table ``plugin_effects``. The effects are
            shares of the sampled ``decisions``, from 0 to 1.
        """
        from ksched.report.analysis.grid import Grid, baseline_of
        from ksched.report.analysis.plugin_effects import effect_shares

        grid = Grid(self._results, baseline_of(self._results, None))
        runs = {name: [run for one in grid.workloads for run in grid.runs_of(one, name)] for name in grid.policies}
        return effect_shares(runs).set_index(["policy", "plugin", "point"])

    def plot(self, name: str, **options: Any) -> Any:
        """Draw a figure of the report.

        Args:
            name: The figure, such as "jct_cdf".
            **options: As for :func:`ksched.report.plot`.

        Returns:
            What that function returns.
        """
        from ksched.report.plotting import needs_replay

        if needs_replay(self._results, name):
            return report.plot(self.comparison, name, **options)
        return report.plot(self._reported, name, **options)

    def report(self, directory: Path | str = "report", **options: Any) -> Path:
        """Write the HTML report, its tables and its figures.

        Args:
            directory: Where to write them. Your own files there stay.
            **options: As for :func:`ksched.report.write_report`.

        Returns:
            The path of ``index.html``.
        """
        if not {"baseline", "metrics"} & options.keys():
            options["comparison"] = self._reported
        return report.write_report(self.directory, **{"metrics": self._metrics, **options}, output=directory)

    def explain(self, pod: str, **selection: Any) -> Explanation:
        """Explain a pod's placement in one run.

        Args:
            pod: The name of a pod or a job.
            **selection: The values of axes that select the run, such as ``policy="mine"``.

        Returns:
            The explanation, as of :func:`ksched.explain_run`.
        """
        return ksched.explain_run(self._directory, pod, **selection)

    def life(self, pod: str, **selection: Any) -> Life:
        """Build a pod's timeline in one run.

        Args:
            pod: The name of a pod or a job.
            **selection: The values of axes that select the run, such as ``policy="mine"``.

        Returns:
            The timeline, as of :func:`ksched.life`.
        """
        return ksched.life(self._directory, pod, **selection)

    def diff(self, a: str, b: str, *, count: int = 3, **axes: Any) -> RunDiff:
        """Find and explain the first decisions in which two policies differ.

        Args:
            a: The label of one policy.
            b: The label of the other policy.
            count: The number of decisions.
            **axes: The values of other axes that select the runs.

        Returns:
            The differences, as of :func:`ksched.diff`.
        """
        return ksched.diff({"policy": a, **axes}, {"policy": b, **axes}, results=self._directory, count=count)

    def __fspath__(self) -> str:
        return str(self.directory)

    def __repr__(self) -> str:
        return printable(self._printed.export_text(clear=False).rstrip())

    def _repr_html_(self) -> str:
        return self._printed.export_html(clear=False, inline_styles=True, code_format=_HTML)

    @cached_property
    def _printed(self) -> Console:
        from ksched.common.terminal import Console

        console = Console(file=io.StringIO(), record=True, width=_WIDTH, force_jupyter=False)
        console.print(report.comparison_table(self._reported, width=_WIDTH))
        return console
