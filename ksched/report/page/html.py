"""The report as one HTML page that opens without a network: styles, scripts, data and charts are all inside."""

from __future__ import annotations

import json
import math
import re
from collections.abc import Mapping, Sequence
from dataclasses import replace
from functools import cache, partial
from itertools import chain, pairwise
from statistics import fmean
from typing import TYPE_CHECKING, Any

from markupsafe import Markup, escape

from ksched.common.points import points_text
from ksched.common.readings import Reading, distinct, stored_readings
from ksched.common.result_directory.layout import kubernetes_of
from ksched.common.shell import quoted
from ksched.errors import PluginError
from ksched.report import charts
from ksched.report.analysis.axes import varied_axes
from ksched.report.analysis.comparison import Comparison
from ksched.report.analysis.difference import MetricColumn
from ksched.report.analysis.divergence import Divergence
from ksched.report.answer import validity
from ksched.report.answer.sentences import headline
from ksched.report.answer.service_sentences import next_steps
from ksched.report.cache import chart_library
from ksched.report.charts.curves import collect_marks
from ksched.report.charts.figure import print_spec
from ksched.report.charts.names import with_safe_names
from ksched.report.charts.sweep import GUARDRAILS
from ksched.report.data.results import Run
from ksched.report.page.files import MAIN_TABLE, PageFiles, figure_anchor
from ksched.report.page.first_page import first_figures
from ksched.report.page.metric_tables import other_metrics_table, tests_table
from ksched.report.page.numbers import listed, scale
from ksched.report.page.overview import MAX_NAMED, describe_workload, notation, policy_descriptions, scope, table_notes
from ksched.report.page.panel_table import panel_table
from ksched.report.page.sections.explanation import explanation
from ksched.report.page.summary_table import all_rows, summary_table
from ksched.report.page.tables import Cell, Matrix, Section, job_counts, legends, means_table
from ksched.report.page.values import MISSING, Amount, Phrase
from ksched.report.views.node_use import first_replicate, gantt, replicate_title
from ksched.report.views.series import unscheduled_table
from ksched.report.views.sweep_points import changes_workload
from ksched.shipped import shipped

if TYPE_CHECKING:
    from jinja2 import Template

SPEC_BUDGET = 4_000_000
"""Characters of chart specifications in the page; workloads beyond it are drawn in files only."""
MAX_CARDS = 12
"""Maximum number of policies described individually."""
_MAX_UNBROKEN = 16
_POINTS = partial(points_text, flags=",")
STATISTICS_PAGE = "docs/background/statistics.md"
_CODE = re.compile(r"(?<![\w`])(?::[a-z]+:(?=`))?(?P<marks>``?)(?P<code>[^`\n]+)(?P=marks)(?![\w`])")
"""Text in one or two backticks, after a Sphinx role if there is one. A backtick within a word is not a mark."""


def render(
    comparison: Comparison,
    figures: Mapping[str, Sequence[charts.Figure]],
    divergences: Sequence[Divergence] = (),
    sections: Mapping[str, Sequence[Section]] | None = None,
    files: PageFiles | None = None,
) -> str:
    """Render the page.

    Args:
        comparison: The comparison.
        figures: The figures of each workload that is shown in detail; those under "" are about all workloads.
        divergences: Where each policy first diverges from the baseline.
        sections: The sections of those workloads.
        files: The files that the page links to. Those of its tables are added.
    """
    multiple = len(comparison.workloads) > 1
    main = comparison.answer.columns
    known = policy_descriptions(comparison)
    sections = sections or {}
    detailed = [workload for workload in comparison.workloads if workload in figures or not multiple]
    figures = _within_budget(figures, sections)
    overview = [(figure_anchor(comparison, "", figure), figure) for figure in figures.get("", ())]
    leading = _leading(overview)
    picture = leading
    if not multiple:
        (only,) = comparison.workloads
        own = [*figures.get(only, ()), *(figure for part in sections.get(only, ()) for figure in part.figures)]
        chosen = first_figures(comparison, own if only in figures else (), has_sweep=bool(leading))
        picture = [*((figure_anchor(comparison, only, figure), figure) for figure in chosen), *leading]
    drawn = [(w, f) for w in figures for f in (*figures[w], *(g for part in sections.get(w, ()) for g in part.figures))]
    by_anchor = {figure_anchor(comparison, workload, figure): figure for workload, figure in drawn}
    files = files or PageFiles(comparison)
    return _template("report.html.j2").render(
        files=files,
        main_table=MAIN_TABLE,
        studied=next(iter(comparison.answer.policies), None),
        name=comparison.results.name,
        question=comparison.results.question,
        finding=headline(comparison.answer),
        method=scope(comparison),
        notation=notation(comparison, [comparison.answer.column] if multiple else main),
        explanation=[*explanation(comparison), *chain.from_iterable(map(next_steps, comparison.answer.findings))],
        warnings=validity.warnings(comparison),
        import_notes=validity.import_notes(comparison),
        imports=comparison.results.plan.get("imports", {}),
        readings=list(map(_reading_table, distinct(stored_readings(comparison.results.plan)))),
        baseline=comparison.baseline,
        policies=[(p, known[p], _moved(comparison, p)) for p in comparison.policies[: MAX_CARDS + 1]],
        unlisted=max(0, len(comparison.policies) - 1 - MAX_CARDS),
        matrices=_matrices(comparison),
        panel=panel_table(comparison),
        notes=table_notes(comparison, main),
        described=[_described(comparison, workload) for workload in comparison.workloads],
        job_counts=_job_counts(comparison),
        legends=legends(comparison),
        summary_legends=legends(comparison, all_rows(comparison, comparison.workloads)),
        picture=picture,
        overview=[one for one in overview if one not in leading],
        workloads=[
            _workload(comparison, w, figures.get(w), sections.get(w, ()), divergences, picture) for w in detailed
        ],
        details_options=_details_options(comparison, detailed),
        many=multiple,
        tests=tests_table(comparison),
        seeds=validity.describe_seed_variation(comparison),
        horizon=validity.horizon(comparison),
        failed_metrics=[
            str(error.message) for error in comparison.failed_metrics.values() if isinstance(error, PluginError)
        ],
        unpaired=comparison.unpaired,
        failed=_failed_table(comparison),
        choices=_choices_table(comparison),
        provenance=_provenance(comparison),
        tested=validity.tested_text(comparison),
        theme=charts.theme(on_page=True),
        specs={anchor: with_safe_names(figure.spec) for anchor, figure in by_anchor.items()},
        print_specs={anchor: _print_layout(figure, files.figure_width) for anchor, figure in by_anchor.items()},
        bundle=_bundle(),
    )


def _print_layout(figure: charts.Figure, inches: float) -> dict[str, Any]:
    """Lay out a figure for a paper, without the data that the page has already."""
    layout = print_spec(figure, inches)
    layout.pop("data", None)
    return dict(with_safe_names(layout))


def _leading(overview: Sequence[tuple[str, charts.Figure]]) -> list[tuple[str, charts.Figure]]:
    """Choose the figures over all workloads that are not folded away: the first, and the guardrail metrics."""
    return [*overview[:1], *(one for one in overview[1:] if one[1].name == GUARDRAILS)]


def _details_options(comparison: Comparison, detailed: Sequence[str]) -> str:
    """Return the options that ask for the first workload whose details are missing; "" if there is none."""
    for (_, workload), cell in comparison.cells.items():
        if workload not in detailed:
            axes = [axis for axis in varied_axes(comparison.results) if changes_workload(comparison, axis)]
            return " ".join(f"--details {quoted(f'{axis}={cell[axis]}')}" for axis in axes)
    return ""


def _within_budget(
    figures: Mapping[str, Sequence[charts.Figure]], sections: Mapping[str, Sequence[Section]]
) -> dict[str, Sequence[charts.Figure]]:
    """Select the workloads whose figures fit the page's budget, in order and each in full. The overview stays."""
    kept, used = {}, 0
    for workload, group in figures.items():
        everything = [*group, *(figure for part in sections.get(workload, ()) for figure in part.figures)]
        used += sum(len(_script_json(figure.spec)) for figure in everything)
        if workload and used > SPEC_BUDGET:
            break
        kept[workload] = group
    return kept


def _unbroken(text: str) -> str:
    """Prevent line breaks between numbers and their units or intervals."""
    text = re.sub(r"\[[^\]]*\]|\(p = [^)]*\)", lambda match: match[0].replace(" ", "\u00a0"), text)
    return re.sub(r"(?<=[0-9]) (?=(pp|pods|ms|s|min|h|d)\b)", "\u00a0", text)


def _breakable(text: str) -> Markup:
    """Let a long name break between its words, and a pair of values between the two."""
    if len(text) <= _MAX_UNBROKEN:
        return Markup(with_code(text))
    return Markup(re.sub(r"(?<=[a-z]{2})(?=[A-Z])|(?<=[_/])|(?<= vs )", "<wbr>", str(with_code(text))))


@cache
def _bundle() -> str:
    """Bundle Vega, Vega-Lite and Vega-Embed as one script."""
    script = chart_library()
    if "</script" in script.lower():
        # Would end the inline script early; inside JavaScript strings a backslash before the slash means nothing.
        script = script.replace("</", "<\\/")
    return (
        "/* Vega, Vega-Lite, Vega-Embed: Copyright (c) 2015-2023, University of Washington Interactive Data Lab, "
        f"BSD-3-Clause. D3: Copyright Mike Bostock, ISC. Licence texts: ksched's NOTICE. */\n{script}"
    )


def _script_json(value: Any) -> str:
    """Encode JSON that is safe inside a script element."""
    text = json.dumps(value, sort_keys=True, separators=(",", ":"), ensure_ascii=False)
    return text.replace("<", "\\u003c").replace("\u2028", "\\u2028").replace("\u2029", "\\u2029")


def _moved(comparison: Comparison, policy: str) -> str:
    """Describe how much of the placement differs from the baseline's."""
    overlap = comparison.overlap[comparison.overlap["policy"] == policy]
    common, moved = int(overlap["common"].sum()), int(overlap["moved"].sum())
    if common == 0:
        return ""
    share = 100 * moved / common
    if not moved:
        return f"places pods as {comparison.baseline} does"
    return f"places {scale('%', share).plain(share)}% of the pods on another node than {comparison.baseline}"


def _described(comparison: Comparison, workload: str) -> str:
    """Describe a workload and its faults: by name if they are few, and otherwise by their number."""
    text = describe_workload(comparison, workload)
    runs = next(iter(comparison.runs[workload].values()))
    counts = [run.counts.get("faults", 0) for run in runs]
    marks = collect_marks(comparison, workload)
    if not any(counts):
        return text
    if not 0 < len(marks) <= MAX_NAMED:
        mean = fmean(counts)
        return f"{text} Under {comparison.baseline}, a run has {scale('pods', mean).plain(mean)} faults on average."
    faults = []
    for begin_s, end_s, fault in marks.itertuples(index=False):
        end = "" if math.isinf(end_s) else f" for {scale('s', end_s - begin_s).value(end_s - begin_s)}"
        faults.append(f"{fault} at {scale('s', begin_s).value(begin_s)}{end}")
    return f"{text} Faults: {listed(faults)}."


def _job_counts(comparison: Comparison) -> Matrix | None:
    """Tabulate the jobs by final state, unless all of them ran, and ended alike under all policies."""
    table = job_counts(comparison)
    missing = (
        comparison.mean(*cell, name) for cell in comparison.cells for name in ("lost_jobs", "never_started_jobs")
    )
    is_alike = all(cells == table.rows[0][1] for _, cells in table.rows)
    return None if is_alike and not any(jobs > 0 for jobs in missing) else table


def _matrices(comparison: Comparison) -> list[Matrix]:
    """Build the main table, and then those that are folded away."""
    if len(comparison.workloads) == 1:
        return [replace(summary_table(comparison), title="Summary table")]
    # The summary table of a grid would have a row for each workload and metric.
    columns = dict.fromkeys([comparison.answer.column, *comparison.answer.columns])
    return [_by_workload(comparison, column) for column in columns]


def _by_workload(comparison: Comparison, column: MetricColumn) -> Matrix:
    rows = [(workload, column) for workload in comparison.workloads]
    return replace(summary_table(comparison, rows), title=column.title)


def _workload(
    comparison: Comparison,
    workload: str,
    figures: Sequence[charts.Figure] | None,
    sections: Sequence[Section],
    divergences: Sequence[Divergence],
    on_first_screen: Sequence[tuple[str, charts.Figure]],
) -> dict[str, Any]:
    position = comparison.workloads.index(workload)
    first_run, *_ = first_replicate(comparison.runs[workload]).values()

    def remaining(group: Sequence[charts.Figure]) -> list[tuple[str, charts.Figure]]:
        named = [(figure_anchor(comparison, workload, figure), figure) for figure in group]
        return [one for one in named if figures is not None and one not in on_first_screen]

    parts = [(part, remaining(part.figures)) for part in sections]
    return {
        "id": f"workload-{position + 1}",
        "key": workload,
        "name": comparison.answer.workloads[workload],
        "described": _described(comparison, workload),
        "replicate": replicate_title(comparison, workload, first_run),
        "gantt": gantt(comparison, workload),
        "tied": validity.cannot_separate(comparison, workload),
        "metrics": other_metrics_table(comparison, workload, sections),
        "figures": remaining(figures or ()),
        "sections": [(part, drawn) for part, drawn in parts if drawn or part.sentences or part.tables],
        "undrawn": figures is None,
        "divergences": [(one, _score_tables(one)) for one in divergences if one.workload == workload],
        "unscheduled": _unscheduled_table(comparison, workload),
    }


def _unscheduled_table(comparison: Comparison, workload: str) -> Matrix:
    means = unscheduled_table(comparison, workload)
    table = means_table("Unscheduled pods by reason", means, "last reason", "pods")
    return replace(table, note="Mean per run.")


def _reading_table(reading: Reading) -> Matrix:
    """Show the first rows of a user's table, below what each column was read as."""
    title = f"How {reading.name} was read"
    columns = reading.shown_columns()
    if any(column.label.endswith("?") for column in columns):
        title += "; ? marks an assumed unit"
    rows = [("read as", [Cell(column.label, tone="chosen") for column in columns])]
    first_rows = zip(*(column.values for column in columns), strict=True)
    rows += [("", list(map(Cell, values))) for values in first_rows]
    return Matrix(title, [column.header for column in columns], rows, "column", reading.omission())


def _failed_table(comparison: Comparison) -> Matrix:
    rows = [
        (run.run_id, _prose_cells(" ".join(map("=".join, run.axes.items())), run.error))
        for run in comparison.results.failed
    ]
    note = "The whole traceback is in runs/RUN.failed/traceback.txt; the next invocation tries these runs again."
    return Matrix("Failed runs", ["axes", "error"], rows, "run", note)


def _choices_table(comparison: Comparison) -> Matrix:
    choices = comparison.results.plan.get("choices", ())
    rows = [(choice["key"], _prose_cells(choice["value"], choice["reason"])) for choice in choices]
    return Matrix("What ksched chose", ["value", "reason"], rows, "key that changes it")


def _prose_cells(*texts: object) -> list[Cell]:
    return [Cell(str(text), tone="text") for text in texts]


def _score_tables(one: Divergence) -> list[Matrix]:
    """Tabulate the scores of the relevant nodes, once for each policy, by the plugins that tell them apart."""
    tables = []
    for side, judge, chosen in (
        ("policy", one.policy, one.entry["node"]),
        ("baseline", one.baseline, one.entry["baseline_node"]),
    ):
        by_node = {row["node"]: row[side] for row in one.entry["rows"]}
        scored = [verdict["scores"] for verdict in by_node.values() if verdict["scores"]]
        plugins = list(dict.fromkeys(plugin for scores in scored for plugin in scores))
        plugins = [
            plugin for plugin in plugins if any(scores.get(plugin) != scored[0].get(plugin) for scores in scored)
        ]
        rows = [(node, _score_cells(verdict, plugins, node == chosen)) for node, verdict in by_node.items()]
        rows.sort(key=lambda row: row[0])
        if rows:
            tables.append(Matrix(one.scores_title(judge), [*plugins, "total"], rows, "node"))
    return tables


def _score_cells(verdict: Mapping[str, Any], plugins: Sequence[str], chosen: bool) -> list[Cell]:
    """Format each plugin's points above its normalised score and weight, or a rejected node's reason."""
    if verdict["total"] is None:
        reason = verdict["reason"] or ("not evaluated" if not verdict["looked_at"] else "rejected")
        return [*(Cell(MISSING) for _ in plugins), Cell(MISSING, reason)]
    cells = [_score_cell(verdict["scores"].get(plugin)) for plugin in plugins]
    total = Amount(verdict["total"], "", _POINTS)
    return [*cells, Cell(total, "chosen", "chosen") if chosen else Cell(total)]


def _score_cell(score: Mapping[str, float] | None) -> Cell:
    if score is None:
        return Cell(MISSING)
    factors = {"score": Amount(score["normalized"], "", points_text), "weight": Amount(score["weight"], "", str)}
    detail = Phrase("{} × {}" if score["weight"] > 1 else "", factors)
    raw = Amount(score["raw"], "", "{:g}".format)
    return Cell(Amount(score["points"], "", _POINTS), detail, test={"raw score": raw})


def _provenance(comparison: Comparison) -> list[tuple[str, str]]:
    results = comparison.results
    hashes: dict[str, str] = {}
    for run in results.finished:  # the other replicates follow from the first
        name = f"{run.trace.get('name', '?')} ({run.trace.get('mode', '?')})"
        hashes.setdefault(name, str(run.trace.get("content_hash", "?"))[:16])
    versions = {_version(run) for run in results.finished}
    facts = [("ksched version", "; ".join(sorted(versions)))]
    facts += [("trace", f"{name}, content {content}") for name, content in sorted(hashes.items())]
    kubernetes = sorted({version for run in results.finished if (version := kubernetes_of(run.facts))})
    facts.append(("scheduler model", f"kube-scheduler {' and '.join(kubernetes)}"))
    facts.append(("result schema", str(results.finished[0].facts["schema_version"])))
    facts.append(("runs", f"{len({run.run_id for run in results.finished})} of {results.planned}"))
    first_runs = first_replicate(comparison.runs[comparison.workloads[0]])
    facts += [(f"first run of {policy}", note) for policy, run in first_runs.items() for note in run.notes]
    if results.stale:
        facts.append(("omitted", f"{results.stale} older runs in this directory that the plan no longer lists"))
    facts.append(("list the runs", "ksched results DIR"))
    facts.append(("regenerate", "ksched report DIR"))
    facts.append(("rerun", "ksched compare experiment.yaml -o DIR"))
    return facts


def _version(run: Run) -> str:
    ran = run.facts.get("ksched") or run.facts.get("ksched_version")
    if isinstance(ran, Mapping):
        return f"{ran.get('version', '?')}, source {str(ran.get('source', '?'))[:16]}"
    return str(ran or "not recorded")


def render_statistics(comparison: Comparison) -> str:
    """Render the documentation's page on statistics and the report's metric definitions, for reading offline."""
    from markdown_it import MarkdownIt

    text = shipped(STATISTICS_PAGE).read_text(encoding="utf-8")
    # Other pages of the documentation are not here.
    text = re.sub(r"\[([^\]]+)\]\((?![a-z]+:|#)[^)]*\)", r"\1", text)
    text = re.sub(r"<!--.*?-->\n?", "", text, flags=re.DOTALL)
    markdown = MarkdownIt("commonmark", {"html": False}).enable("table")
    tokens = markdown.parse(text)
    for opening, content in pairwise(tokens):
        if opening.type == "heading_open":
            opening.attrSet("id", _slug(content.content))
    names = comparison.per_run.dropna(subset=["value"])["metric"].unique()
    return _template("statistics.html.j2").render(
        name=comparison.results.name,
        document=markdown.renderer.render(tokens, markdown.options, {}),
        metrics=[(comparison.metrics[name].heading(), comparison.metrics[name]) for name in names],
    )


def _slug(heading: str) -> str:
    """Return the anchor that the manual gives a heading."""
    return re.sub(r"[-\s]+", "-", re.sub(r"[^\w\s-]", "", heading).strip().lower())


def _template(name: str) -> Template:
    import jinja2

    environment = jinja2.Environment(
        loader=jinja2.PackageLoader("ksched.report"),
        autoescape=True,
        finalize=with_code,
        undefined=jinja2.StrictUndefined,
        trim_blocks=True,
        lstrip_blocks=True,
    )
    environment.filters |= {"unbroken": _unbroken, "plain": plain, "breakable": _breakable, "slug": _slug}
    environment.filters |= {"csv_path": "tables/{}.csv".format, "script_json": _script_json}
    return environment.get_template(name)


def with_code(value: object) -> object:
    """Escape a text, and turn its code spans into ``code`` elements. HTML and other values stay as they are.

    Messages are written for a terminal, with backticks.
    """
    if not isinstance(value, str) or isinstance(value, Markup):
        return value
    return Markup(_CODE.sub(r"<code>\g<code></code>", str(escape(value))))


def plain(text: str) -> Markup:
    """Escape a text, and drop the marks of its code spans: an attribute or a title cannot hold elements."""
    return escape(_CODE.sub(r"\g<code>", text))
