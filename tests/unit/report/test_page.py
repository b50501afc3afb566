"""The written report: whole, offline, small, the same bytes every time, and its charts say what the tables say."""

from __future__ import annotations

import hashlib
import io
import json
import os
import re
import shutil
import subprocess
import sys
from dataclasses import replace
from pathlib import Path

import numpy as np
import pandas as pd
import pytest
from rich.console import Console

import ksched
from ksched.errors import InputError, PluginError
from ksched.report import Comparison, all_metrics, charts, compare, comparison_table, open_results, plot, write_report
from ksched.report.page import html
from ksched.report.page.sections import times
from ksched.report.views import series

from .fabricated import Effect, Plan, fabricate

pytestmark = pytest.mark.slow


@pytest.fixture(scope="module")
def written(timed: Path, found: Comparison, tmp_path_factory: pytest.TempPathFactory) -> Path:
    directory = tmp_path_factory.mktemp("written") / "results"
    shutil.copytree(timed, directory)
    write_report(directory, comparison=found)
    return directory


def digests(directory: Path) -> dict[str, str]:
    files = sorted(p for p in (directory / "report").rglob("*") if p.is_file())
    return {str(p.relative_to(directory)): hashlib.sha256(p.read_bytes()).hexdigest() for p in files}


def test_page_tables_and_figures_are_there(written: Path) -> None:
    names = set(digests(written))
    tables = {"comparison", "summary", "pairs", "per_run", "overlap", "censoring", "runs"}
    tables |= {"divergence", "divergence_scores", "causes", "bounds"}
    assert {f"report/tables/{t}.{e}" for t in tables for e in ("parquet", "csv")} <= names
    figures = {"seeds", "differences", "utilisation", "imbalance", "fragmentation", "nodes", "unscheduled"}
    figures |= {"change", "trade_off"}
    figures |= {"wait_cdf", "jct_cdf", "queue_length", "causes", "wait_tail", "completion_tail"}
    assert {n for n in names if "figures" in n} == {f"report/figures/{f}.{e}" for f in figures for e in ("svg", "pdf")}
    assert set(re.findall(r'<figure id="(\w+)"', (written / "report/index.html").read_text())) == figures
    assert [p.name for p in written.iterdir() if "report" in p.name] == ["report"]


def test_repetition_gives_the_same_bytes(written: Path, tmp_path: Path) -> None:
    """In another directory, in another process, with another hash seed."""
    first = digests(written)
    other = tmp_path / "elsewhere"
    shutil.copytree(written, other)
    code = f"import ksched.report as r; r.write_report({str(other)!r})"
    subprocess.run([sys.executable, "-c", code], check=True, env=os.environ | {"PYTHONHASHSEED": "7"}, timeout=120)
    assert digests(other) == first
    assert [p.name for p in other.iterdir() if "report" in p.name] == ["report"]


def test_exported_figures_fit_a_column_with_text_of_at_least_7_pt(written: Path) -> None:
    for path in (written / "report" / "figures").glob("*.svg"):
        svg = path.read_text()
        width, units = map(float, re.search(r'width="([\d.]+)pt".*?viewBox="0 0 ([\d.]+)', svg).groups())
        paper = float(re.search(rb"MediaBox \[0 0 ([\d.]+)", path.with_suffix(".pdf").read_bytes())[1])
        inches = 7 if path.stem == "causes" else 3.33  # its three panels of 15 rows are taller than a page
        assert (width, paper) == pytest.approx((inches * 72, inches * 72), abs=0.5), path.name
        assert min(map(float, re.findall(r'font-size="([\d.]+)px"', svg))) * width / units >= 7, path.name


def saved_text(svg: str) -> str:
    return " ".join(re.findall(r">([^<]+)<", svg)).lower()


def test_each_saved_figure_names_the_baseline_and_its_metric(written: Path, figures: dict) -> None:
    saved = {path.stem: saved_text(path.read_text()) for path in (written / "report/figures").glob("*.svg")}
    saved |= {f"all/{figure.name}": saved_text(figure.svg(3.33)) for figure in figures[""]}
    assert [name for name, text in saved.items() if not re.search(r"default(?!-)", text)] == []
    assert all("mean job wait" in saved[name] for name in ("causes", "differences"))
    assert all("scheduled pods" in saved[f"all/{name}"] for name in ("matrix", "ranks", "differences"))


def test_the_map_of_the_nodes_lasts_until_the_slowest_policy_has_finished() -> None:
    jobs = [{"submit": 0, "run": 600, "cpu": 1, "mem_gb": 1}]
    nodes = [{"name": name, "cpu": 1, "mem_gb": 1, "speed": speed} for name, speed in (("slow", 1), ("fast", 4))]
    result = ksched.evaluate(["mct", "FirstFit"], jobs, nodes=nodes, seed=[1], jobs=1, progress=False)
    drawn = result.plot("nodes")
    assert drawn.spec["spec"]["layer"][0]["encoding"]["x"]["scale"]["domain"] == pytest.approx([0, 10])
    assert "continues" not in drawn.caption and "continues until 10.0 min" in result.plot("utilisation").caption


def test_a_named_figure_has_a_legend_and_one_dash_pattern_per_policy(found: Comparison, tmp_path: Path) -> None:
    drawn = plot(found, "jct_cdf")
    svg = drawn.save(tmp_path / "jct.svg", width=7).read_text()
    assert 'width="504.00pt"' in svg and all(svg.count(f">{policy}<") == 1 for policy in found.policies)
    assert len(set(re.findall(r'stroke-dasharray="([^"]+)"', svg))) == len(found.policies)
    for name, width in (("jct.gif", 3), ("jct.pdf", 0), ("missing/jct.svg", 3)):
        with pytest.raises(InputError):
            drawn.save(tmp_path / name, width=width)


def test_an_unknown_figure_lists_the_choices(found_small: Comparison, found_inflated: Comparison) -> None:
    with pytest.raises(InputError, match="jct_cdf"):
        plot(found_small, "jct")
    with pytest.raises(InputError, match="'busy', 'calm'"):
        plot(found_inflated, "utilisation")


def test_a_figure_does_not_depend_on_what_was_drawn_before(found: Comparison) -> None:
    drawn = figure(found, "unscheduled")
    assert drawn.svg() == drawn.svg()
    assert charts.pdf(drawn.svg()) == charts.pdf(drawn.svg())
    assert figure(found, "unscheduled").spec == drawn.spec


def test_the_page_needs_no_network_and_is_small(written: Path) -> None:
    page = (written / "report" / "index.html").read_text()
    assert len(page.encode()) < 5_000_000
    assert page.count("vegaEmbed=") == 1, "the chart library is embedded once"
    page = re.sub(r"(<script[^>]*>).*?</script>", r"\1", page, flags=re.S)
    assert re.findall(r"<(?:link|img|iframe|script)[^>]*\b(?:src|href)=", page) == []
    assert "@import" not in page and "default-src 'none'" in page


def test_a_mark_is_explained_beside_the_tables_that_have_it(written: Path) -> None:
    parts = (written / "report" / "index.html").read_text().partition("<script")[0].split("<details")
    marked = ["†<small>" in part for part in parts]
    assert any(marked) and not all(marked)
    assert ["† policy vs baseline" in part for part in parts] == marked


def test_the_page_says_what_a_reader_needs(written: Path) -> None:
    page = (written / "report" / "index.html").read_text().replace("\u00a0", " ")
    for text in [
        "Does more weight on free memory schedule more pods?",
        "Mean JCT",
        "1 of 36 runs failed",
        "the plugin BestFit returned NaN for node n-3",
        "demo, seed 44: no finished run of best-fit",
        "Insufficient memory",
        "400 jobs (400 pods) on 20 nodes",
        "arrival times",
        "ksched report DIR",
        "ab12ab12ab12ab12",
        'href="statistics.html"',
    ]:
        assert text in page, text
    assert "nan" not in re.sub(r"<script.*", "", page, flags=re.S).replace("NaN for node", "").lower().split()


def words_of(page: str) -> int:
    """Words of everything that is text, folded parts, tables and captions included: what has a letter between spaces.
    Not counted: labels in charts, links to files, and what appears when a reader points at something."""
    text = re.sub(r"<(script|style)[^>]*>.*?</\1>|<p class=.files.>.*?</p>|<[^>]*>", " ", page, flags=re.S)
    return len([word for word in text.replace("\u00a0", " ").split() if re.search("[A-Za-z]", word)])


def test_the_whole_page_of_three_policies_is_read_in_minutes(tmp_path: Path) -> None:
    """As many policies, seeds and metrics as the quickstart has; its own page has about 1,350 words."""
    effects = {"default": Effect(fail=0), "free-memory": Effect(0, 1.0, 0.12, 0.04, 1), "best-fit": Effect(0, 0.5, 0.2)}
    page = write_report(fabricate(tmp_path, Plan(effects, seeds=(1, 2, 3))), figures=False).read_text()
    assert words_of(page) < 1500


def test_names_of_users_cannot_break_the_page(tmp_path: Path) -> None:
    hostile = "</script><b>x"
    fabricate(
        tmp_path,
        Plan({"default": Effect(), hostile.replace("/", "|"): Effect(fail=0.1)}, seeds=(1,), pods=60, question=hostile),
    )
    page = write_report(tmp_path, figures=False).read_text()
    assert "&lt;/script&gt;&lt;b&gt;x" in page
    assert "<b>x" not in page
    assert page.count("</script>") == 3


def test_a_policy_named_like_a_number_stays_a_name(tmp_path: Path) -> None:
    fabricate(tmp_path, Plan({"1": Effect(), "25": Effect(fail=0.1)}, pods=60, seeds=(1,)))
    comparison = compare(open_results(tmp_path))
    for figure in charts.workload_figures(comparison, "demo"):
        assert '"parse": {' in (spec := json.dumps(figure.spec)) and '"policy": "number"' not in spec


def data_of(figure: charts.Figure) -> pd.DataFrame:
    return frame_of(figure.spec)


def figure(comparison: Comparison, name: str, workload: str = "demo") -> charts.Figure:
    return plot(comparison, name, workload=workload)


def test_the_forest_plot_holds_the_rows_of_the_comparison(found: Comparison) -> None:
    drawn = data_of(figure(found, "differences"))
    rows = found.frame[found.frame["metric"] == "job_wait_p99"].set_index("policy")
    panel = drawn[drawn["panel"] == "P99 job wait (%)"].set_index("policy")
    for policy in ("free-memory", "best-fit"):
        assert panel.loc[policy, ["diff", "lo", "hi"]].tolist() == pytest.approx(
            rows.loc[policy, ["relative", "typical_lo", "typical_hi"]].tolist(), rel=1e-4
        )


def test_allocation_over_time_holds_the_bin_means_of_the_samples(found: Comparison, timed: Path) -> None:
    drawn = data_of(figure(found, "utilisation"))
    mine = drawn[(drawn["policy"] == "default") & (drawn["resource"] == "CPU")]
    assert len(mine) == series.MAX_POINTS
    results = open_results(timed)
    # The mean over time of the drawn curve is the metric, up to the cut where the first seed ends.
    ends = [run.t_end_us for run in results.finished]
    spread = (max(ends) - min(ends)) / max(ends)
    metric = (
        found.summary().query("policy == 'default' and metric == 'allocation_mean' and part == 'cpu'")["mean"].item()
    )
    assert mine["allocated"].mean() == pytest.approx(metric, abs=1 + 100 * spread)
    assert (mine["lo"] <= mine["allocated"]).all() and (mine["allocated"] <= mine["hi"]).all()


def test_bin_means_of_a_step_function() -> None:
    means = series.bin_means(np.array([0.0, 2.0, 3.0]), np.array([1.0, 5.0, 3.0]), np.array([0.0, 2.0, 4.0, 6.0]))
    assert means.tolist() == [1.0, 4.0, 3.0]


def test_pending_curves_end_at_the_share_of_scheduled_pods(found: Comparison) -> None:
    drawn = data_of(figure(found, "wait_cdf"))
    last = drawn.groupby("policy")["share"].last()
    summary = found.summary()
    scheduled = summary[summary["metric"] == "scheduled_pods"].set_index("policy")["mean"]
    for policy in found.policies:
        assert last[policy] == pytest.approx(100 * scheduled[policy] / 400, rel=1e-3)
    assert drawn.groupby("policy")["share"].apply(lambda share: share.is_monotonic_increasing).all()


def test_completion_curves_end_at_the_share_of_finished_pods(found: Comparison) -> None:
    """Every job has one pod here, so jobs and pods are the same."""
    last = data_of(figure(found, "jct_cdf")).groupby("policy")["share"].last()
    for policy in found.policies:
        assert last[policy] == pytest.approx(100 * found.mean(policy, "demo", "finished_pods") / 400, rel=1e-3)


def test_failure_bars_are_means_over_seeds(found: Comparison) -> None:
    drawn = data_of(figure(found, "unscheduled"))
    summary = found.summary()
    unscheduled = summary[summary["metric"] == "unscheduled_pods"].set_index("policy")["mean"]
    assert drawn.groupby("policy")["pods"].sum().to_dict() == pytest.approx(unscheduled.to_dict(), rel=1e-3)


def test_an_inflated_replay_is_drawn_over_arrived_demand(found_inflated: Comparison) -> None:
    comparison = found_inflated
    drawn = data_of(figure(comparison, "imbalance", "busy"))
    assert set(drawn["resource"]) == {"CPU", "Memory"}
    assert drawn.loc[drawn["resource"] == "CPU", "x"].max() == pytest.approx(130, rel=1e-3)
    assert [f.name for f in charts.all_figures(comparison)[""]] == ["matrix", "differences", "load"]
    assert times.times_section(comparison, "busy").figures == []


def test_many_workloads_become_a_matrix_and_folded_sections(found_inflated: Comparison) -> None:
    comparison = found_inflated
    page = html.render(comparison, charts.all_figures(comparison))
    assert page.count('<details class="workload"') == 2
    specs = json.loads(re.search(r'id="chart-specs">(.*?)</script>', page, re.S)[1])
    assert {"differences", "01-busy/utilisation", "02-calm/utilisation"} <= set(specs)


def embedded(page: str) -> dict[str, dict]:
    """Chart specs as a browser finds them in the page."""
    return json.loads(re.search(r'id="chart-specs">(.*?)</script>', page, re.S)[1])


def frame_of(spec: dict) -> pd.DataFrame:
    text = spec["data"]["values"]
    return pd.read_csv(io.StringIO(text), dtype={"policy": str})


def test_the_charts_in_the_page_say_what_the_tables_beside_it_say(written: Path) -> None:
    specs = embedded((written / "report" / "index.html").read_text())
    tables = {path.stem: pd.read_parquet(path) for path in (written / "report" / "tables").glob("*.parquet")}
    table = tables["comparison"]
    names = table.apply(lambda row: all_metrics()[row["metric"]].heading(row["part"] or ""), axis=1)
    drawn = frame_of(specs["differences"])
    for row in drawn.itertuples():
        title = row.panel.removesuffix(" (%)").removesuffix(" (pp)")
        said = table[(table["policy"] == row.policy) & (names == title)].iloc[0]
        assert row.diff == pytest.approx(said["relative" if row.panel.endswith("(%)") else "diff"], rel=1e-4)
        # A lead that is no win is marked whether or not it is significant, as in the page's table.
        assert row.verdict == said["verdict"] or (row.verdict == "incomparable" and not said["comparable"])
        if row.interval != "none":
            assert (row.lo, row.hi) == pytest.approx((said["typical_lo"], said["typical_hi"]), rel=1e-4)
    summary = tables["summary"]
    bars = frame_of(specs["unscheduled"]).groupby("policy")["pods"].sum()
    missed = summary[summary["metric"] == "unscheduled_pods"].set_index("policy")["mean"]
    assert bars.to_dict() == pytest.approx(missed.to_dict(), rel=1e-3)


@pytest.fixture(scope="module")
def grid(tmp_path_factory: pytest.TempPathFactory) -> Comparison:
    """Three policies on six workloads; "good" is best everywhere."""
    effects = {"default": Effect(fail=0.2), "good": Effect(placement=1), "middle": Effect(fail=0.1, placement=2)}
    plan = Plan(effects, traces=[f"w{i}" for i in range(6)], seeds=range(6), pods=120, samples=40, mode="inflate")
    return compare(open_results(fabricate(tmp_path_factory.mktemp("grid"), plan)), primary=["scheduled_pods"])


@pytest.fixture(scope="module")
def figures(grid: Comparison) -> dict:
    return charts.all_figures(grid)


def test_a_grid_is_a_matrix_ranks_and_a_forest_that_agree_with_the_table(grid: Comparison, figures: dict) -> None:
    page = html.render(grid, figures)
    assert page.count('<details class="workload"') == 6 and '<details class="workload" open' not in page
    specs = embedded(page)
    assert [f.name for f in figures[""]] == ["matrix", "ranks", "differences", "load"]
    cells = frame_of(specs["matrix"])
    assert len(cells) == 2 * 6
    for cell in cells.itertuples():
        said = grid.row(cell.policy, cell.workload, "scheduled_pods")
        assert cell.difference == pytest.approx(said["relative"], rel=1e-4) and cell.verdict == said["verdict"]
        assert cell.text.endswith("*") == (said["p_holm"] < 0.05)
    ranks = frame_of(specs["ranks"]).set_index("policy")
    assert ranks["rank"].to_dict() == {"good": 1.0, "middle": 2.0, "default": 3.0}
    assert (ranks["hi"] - ranks["lo"]).iloc[0] == pytest.approx(2.343 * (3 * 4 / (6 * 6)) ** 0.5, rel=1e-3)
    assert "Nemenyi" in page and "Demšar 2006" in page


def test_the_advantage_by_load_is_the_difference_of_the_curves(grid: Comparison, figures: dict) -> None:
    drawn = data_of(next(f for f in figures[""] if f.name == "load"))
    last = drawn[(drawn["policy"] == "good") & (drawn["resource"] == "CPU")].iloc[-1]
    gains = []
    for workload in grid.workloads:
        curve = series.progress(grid, workload).query("resource == 'cpu'")
        at = [np.interp(last["x"], c["x"], c["allocated"]) for _, c in curve.groupby("policy", sort=False)]
        gains.append(at[1] - at[0])
    assert (last["gain"], last["lo"], last["hi"]) == pytest.approx((np.mean(gains), min(gains), max(gains)), rel=1e-3)


def test_the_curves_of_a_large_grid_share_one_budget(found_small: Comparison) -> None:
    large = replace(found_small, workloads=("demo", *map(str, range(50))))
    assert 0.9 < len(series.progress(large, "demo")) * len(large.workloads) / series.ROW_BUDGET <= 1


@pytest.mark.release(sampled_by="test_a_grid_is_a_matrix_ranks_and_a_forest_that_agree_with_the_table")
def test_workloads_beyond_the_budget_are_drawn_in_files_only(
    grid: Comparison, figures: dict, monkeypatch: pytest.MonkeyPatch
) -> None:
    first = sum(len(json.dumps(f.spec)) for w in ("", "w0", "w1") for f in figures[w])
    monkeypatch.setattr(html, "SPEC_BUDGET", first)
    page = html.render(grid, figures)
    drawn = {name.rpartition("/")[0] for name in embedded(page)}
    assert drawn == {"", "01-w0", "02-w1"} and page.count("Charts omitted") == 4


def test_a_failing_metric_is_named_and_the_rest_is_written(
    small: Path, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    from ksched.cli.report import report

    directory = tmp_path / "results"
    shutil.copytree(small, directory)
    mine = tmp_path / "mine.py"
    mine.write_text("def broken(run):\n    raise ValueError('no')\n\ndef fine(run):\n    return len(run.pods)\n")
    with pytest.raises(PluginError, match="metric 'broken' failed: ValueError: no"):
        report(directory, metric=[f"{mine}:broken", f"{mine}:fine"], figures=False)
    page = (directory / "report" / "index.html").read_text()
    assert "metric &#39;broken&#39; failed: ValueError: no" in page
    assert "fine" in set(pd.read_parquet(directory / "report" / "tables" / "summary.parquet")["metric"])
    assert "report:" in capsys.readouterr().out


@pytest.mark.parametrize("width", [60, 80, 100, 140])
def test_the_terminal_table_fits(found: Comparison, found_inflated: Comparison, width: int) -> None:
    for comparison in (found, found_inflated):
        console = Console(width=width, record=True, file=io.StringIO(), color_system=None)
        console.print(comparison_table(comparison, width=width))
        text = console.export_text()
        assert max(len(line.rstrip()) for line in text.splitlines()) <= width
        assert "Unscheduled pods" in text and "free-memory" in text
        assert ("worse" if comparison is found else "may be chance") in " ".join(text.split())


def test_an_unwritable_directory_is_one_message(tmp_path: Path) -> None:
    fabricate(tmp_path, Plan({"a": Effect(), "b": Effect()}, pods=30, seeds=(1,)))
    (tmp_path / "report").write_text("a file where the report should be")
    before = sorted(p.name for p in tmp_path.iterdir())
    with pytest.raises(InputError, match="report: cannot be written"):
        write_report(tmp_path, figures=False)
    assert (tmp_path / "report").read_text() == "a file where the report should be"
    assert sorted(p.name for p in tmp_path.iterdir()) == before


def test_importing_the_report_loads_no_chart_or_statistics_library() -> None:
    code = (
        "import sys, ksched.report, ksched.cli.report; ksched.report.Results; "
        "print([m for m in ('altair', 'scipy', 'vl_convert', 'jinja2') if m in sys.modules])"
    )
    done = subprocess.run([sys.executable, "-c", code], check=True, capture_output=True, text=True, timeout=60)
    assert done.stdout.strip() == "[]"


def test_the_command_prints_the_table_and_writes_the_page(
    small: Path, tmp_path: Path, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    from ksched.cli.report import report

    monkeypatch.setenv("COLUMNS", "100")
    directory = tmp_path / "results"
    shutil.copytree(small, directory)
    report(directory, baseline="free-memory", figures=False)
    short = capsys.readouterr().out
    assert "lower mean job wait than free-memory" in " ".join(short.split()) and len(short.splitlines()) <= 30
    report(directory, baseline="free-memory", figures=False, verbose=True)
    out = capsys.readouterr().out
    assert "Workload " in out and "Workload " not in short
    assert str(directory / "report" / "index.html") in out.replace("\n", "")
