"""The CSV files of the page's tables, as Gnumeric imports them."""

import csv
import re
import subprocess
from xml.etree import ElementTree

import numpy as np
import pandas as pd
import pytest
from typer.testing import CliRunner

import ksched
from ksched.cli.app import app
from ksched.report import write_report
from ksched.report.export.spreadsheet import table_csv
from ksched.report.page.tables import Cell, Matrix
from ksched.report.page.values import Amount
from tests.unit.features.right_sizing.histories import MIB, History, container

pytestmark = [pytest.mark.slow, pytest.mark.needs("ssconvert")]
QUIET = {"jobs": 1, "progress": False}
ODD = ["1/2", "007", "1e5", "MAR1", "TRUE", "=x", "-x", "3%", "Zürich"]
NUMBER = "40"
TEXT = "60"
FORMATTED = re.compile(r"[−+]?\d")
PLUGIN = """
class Packs:
    name = "Packs"

    def __init__(self, weight=1.0):
        self.weight = weight

    def score(self, cycle, pod, nodes):
        return (1 - self.weight) * nodes.free("cpu")
"""


def imported(path, folder):
    """Import a file without any option. Return its rows of floats, texts, and None for empty cells."""
    workbook = folder / "workbook.xml"
    subprocess.run(["ssconvert", "-T", "Gnumeric_XmlIO:sax:0", path, workbook], check=True, capture_output=True)
    cells = {}
    for cell in ElementTree.parse(workbook).iterfind(".//{*}Cell"):
        kind = cell.get("ValueType")
        assert kind in (NUMBER, TEXT), f"{path.name} has a formula, a boolean or an error: {cell.text}"
        cells[int(cell.get("Row")), int(cell.get("Col"))] = float(cell.text) if kind == NUMBER else cell.text
    last_row, last_column = np.max(list(cells), axis=0)
    return [[cells.get((row, column)) for column in range(last_column + 1)] for row in range(last_row + 1)]


def frame_of(path, folder):
    headings, *rows = imported(path, folder)
    return pd.DataFrame(rows, columns=headings).set_index(headings[0])


def jobs(count=24):
    random = np.random.default_rng(0)
    times = {"submit_s": np.sort(random.integers(0, 600, count)), "run_s": random.integers(200, 900, count)}
    return pd.DataFrame({**times, "cpu_cores": random.choice([1, 2, 5], count), "mem_gb": 1})


def nodes(names=("a", "b", "c")):
    return pd.DataFrame({"name": names, "cpu_cores": 8, "mem_gb": 64})


def plain(folder):
    trace = {
        "generate": {"nodes": 6, "pods": 40, "load": {"cpu": 2, "memory": 2, "gpu": 2}},
        "replicates": {"draws": 6},
    }
    return ksched.evaluate(["default", "MostAllocated"], trace, primary=["node_hours_in_use"], **QUIET).results


def sweep(folder):
    jobs().to_csv(folder / "jobs.csv", index=False)
    nodes().to_csv(folder / "nodes.csv", index=False)
    (folder / "packs.py").write_text(PLUGIN)
    words = ["compare", folder / "jobs.csv", "--nodes", folder / "nodes.csv", "--policy", folder / "packs.py"]
    words += ["--arg", "weight=0,1,2", "--set", "seed=1", "--set", "rivals=[]", "--draws", "0"]
    done = CliRunner().invoke(app, [*map(str, words), "-j1", "--no-figures", "-o", str(folder / "out")])
    assert done.exit_code == 0, done.output
    return ksched.open_results(folder / "out")


def grid(folder):
    keys = {"axes": {"load": [1, 2]}, "edit": {"load": "${load}"}, "seed": [1, 2]}
    return ksched.evaluate(["default", "MostAllocated"], jobs(), nodes=nodes(), **keys, **QUIET).results


def right_sizing(folder):
    history = History().pod("Deployment/web", container(cpu=3000, memory=1000), cpu=[100, 101], memory=200)
    rows = [{"namespace": "shop", "kind": "Deployment", "name": "web", "container": "app", "cpu": 250}]
    policy = {"requests": ["RequestTable"], "args": {"RequestTable": {"rows": rows}}}
    keys = {"defaults": "auto", "baseline": "FirstFit", "rivals": [], "seed": 1, "right_sizing": {"after": "2h"}}
    return ksched.evaluate({"new": policy}, history.trace(), **keys, **QUIET).results


def odd_names(folder):
    policies = dict(zip(["007", "TRUE", "1/2"], ["default", "MostAllocated", "FirstFit"], strict=True))
    table = jobs(36).assign(user=np.resize(ODD[:5], 36), cpu_cores=5)
    return ksched.evaluate(policies, table, nodes=nodes(["007", "1e5", "true"]), seed=[1], **QUIET).results


@pytest.fixture(scope="module")
def report(tmp_path_factory):
    """Return the folder of a study's report, which is written once."""
    folders = {}

    def of(study):
        if study not in folders:
            folder = tmp_path_factory.mktemp(study.__name__)
            results = study(folder)
            write_report(results.directory, figures=False, output=folder / "report")
            folders[study] = folder / "report"
        return folders[study]

    return of


@pytest.mark.parametrize("study", [plain, sweep, grid, right_sizing, odd_names])
def test_every_column_has_either_the_numbers_or_the_texts_of_the_file(study, report, tmp_path):
    paths = sorted(report(study).glob("page-tables/**/*.csv"))
    assert len(paths) > 2
    for path in paths:
        with path.open(encoding="utf-8-sig", newline="") as file:
            written = list(csv.reader(file))
        columns = zip(zip(*written, strict=True), zip(*imported(path, tmp_path), strict=True), strict=True)
        for (heading, *texts), (title, *cells) in columns:
            assert title == heading.removeprefix("'")
            filled = [cell for cell in cells if cell is not None]
            if isinstance(filled[0], float):
                assert filled == pytest.approx([float(text) for text in texts if text], rel=1e-15), (path, heading)
            else:
                assert filled == [text.removeprefix("'") for text in texts if text], (path, heading)
            # Only names and the user's own input may begin like a number.
            if heading != written[0][0] and not path.name.startswith(("how-", "what-ksched-chose")):
                assert not any(FORMATTED.match(cell) for cell in filled if isinstance(cell, str)), path


@pytest.mark.parametrize("study", [plain, sweep, odd_names])
def test_the_summary_has_the_stored_means_in_their_units(study, report, tmp_path):
    sheet = frame_of(report(study) / "page-tables/summary-table.csv", tmp_path)
    stored = pd.read_parquet(report(study) / "tables/per_run.parquet")
    for title, metric in [("Mean job wait", "job_wait_mean"), ("Makespan", "makespan")]:
        means = stored[stored["metric"] == metric].groupby("policy")["value"].mean()
        assert len(means) > 1
        for policy, mean in means.items():
            assert sheet.loc[title, policy] == pytest.approx(mean, rel=1e-12)
            assert sheet.loc[title, f"{policy}: unit"] == "s"


def test_a_change_has_columns_for_its_interval_counts_and_verdict(report, tmp_path):
    (shown,) = frame_of(report(plain) / "page-tables/intervals-and-p-values.csv", tmp_path)[:1].to_dict("records")
    stored = pd.read_parquet(report(plain) / "tables/comparison.parquet").set_index("metric").loc["node_hours_in_use"]
    columns = {"change (%)": "relative", "95% CI: low (%)": "typical_lo", "95% CI: high (%)": "typical_hi"}
    for heading, column in (columns | {"Holm-adjusted p": "p_holm"}).items():
        assert shown[heading] == pytest.approx(stored[column], rel=1e-12)
    assert sum(shown[f"better/tied/worse: {name}"] for name in ("better", "tied", "worse")) == 6
    assert isinstance(shown["verdict"], str)


def test_a_grid_has_the_unit_in_the_heading(report, tmp_path):
    sheet = frame_of(report(grid) / "page-tables/makespan.csv", tmp_path)
    stored = pd.read_parquet(report(grid) / "tables/per_run.parquet").query("metric == 'makespan'")
    means = stored.pivot_table("value", "workload", "policy")[["default", "MostAllocated"]]
    assert list(sheet.index) == ["load 1", "load 2"]
    assert sheet[["default (s)", "MostAllocated (s)"]].to_numpy() == pytest.approx(means.to_numpy(), rel=1e-12)


def test_requests_and_usage_are_unrounded_numbers(report, tmp_path):
    row = frame_of(report(right_sizing) / "page-tables/new-requests.csv", tmp_path).loc["shop/web: app"]
    assert (row["CPU request (millicores)"], row["CPU request: current (millicores)"]) == (250, 3000)
    assert (row["mean CPU (millicores)"], row["peak memory (bytes)"]) == (100.5, 200 * MIB)


def test_the_names_of_nodes_and_users_stay_text(report, tmp_path):
    names = {path.stem: set(frame_of(path, tmp_path).index) for path in report(odd_names).glob("page-tables/*.csv")}
    assert set(ODD[:5]) in names.values()
    scored = set().union(*(rows for name, rows in names.items() if "scores" in name))
    assert scored and scored <= {"007", "1e5", "true"}


def test_any_name_stays_text_in_headings_and_cells(tmp_path):
    names = ["a, b", *ODD, "mar-1", "1 May", "5 am", "12:30", "$5", "(5)", "#N/A", "'a", "١٢", 'a "b"', "+1", "@x"]
    rows = [(name, [Cell(Amount(-1.5, "", str)) for _ in names]) for name in names]
    (tmp_path / "a.csv").write_bytes(table_csv(Matrix("", names, rows, "policy")))
    assert imported(tmp_path / "a.csv", tmp_path) == [["policy", *names], *([n, *[-1.5] * len(names)] for n in names)]
