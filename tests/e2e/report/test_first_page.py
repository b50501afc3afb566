"""A report leads with a picture of its primary metric, and exports a table that a paper can print."""

import io
import re
import subprocess
from pathlib import Path

import numpy as np
import pandas as pd
import pytest

import ksched
from ksched.errors import InputError
from ksched.report.charts.figure import Figure
from ksched.report.charts.spec import category, chart, mark
from ksched.report.export.latex import main_table
from ksched.report.page import html
from ksched.report.page.files import PageFiles
from ksched.report.page.sections import all_sections
from ksched.report.page.sections.explanation import cause

pytestmark = pytest.mark.slow
QUIET = {"jobs": 1, "progress": False}
NAMES = ["alder", "birch", "cedar", "elm"]
PAIR = ["default", "MostAllocated"]
EIGHT = [*PAIR, "RoundRobin", "Random", "FirstFit", "WorstFit", "BestFit", "TwoChoices"]
AWKWARD = ["a_b & 5%", "[α] #1 {x}", "最适合的调度器", "null", "NA", "*~^\\", "WIDE_" * 9, "naïve--x $"]


def jobs(count=30, seed=0):
    random = np.random.default_rng(seed)
    submit = np.sort(random.integers(0, 1800, count))
    rows = {"job": [f"j{number}" for number in range(count)], "submit": submit - submit[0]}
    return pd.DataFrame({**rows, "run": random.integers(200, 900, count), "cpu": 2, "mem_gb": 1})


def nodes(names=NAMES, **columns):
    return pd.DataFrame({"name": names, "cpu": 16, "mem_gb": 64, **columns})


def data_of(figure):
    return pd.read_csv(io.StringIO(figure.spec["data"]["values"]))


def texts(figure):
    return re.findall(r">([^<]+)</text>", figure.svg(3.33))


def open_figures(result, folder):
    """List the figures that the page shows without a click."""
    page = result.report(folder, figures=False).read_text(encoding="utf-8")
    return re.findall(r'<figure id="(\w+)"', page.partition("<h2>Workload</h2>")[0])


def core_seconds(result, policy, cores):
    """Sum what each node served, from the pods' times and each job's ``cores``."""
    pods = result.table("pods", policy=policy)
    seconds = (pods["t_finished_us"] - pods["t_scheduled_us"]) / 1e6
    return (seconds * pods["job"].astype(str).map(cores)).groupby(pods["node"].astype(str)).sum()


@pytest.mark.parametrize(
    ("metric", "name", "column"),
    [("usage_imbalance.cpu", "cpu_by_node", "cpu_usage"), ("imbalance_mean.cpu", "nodes", "cpu")],
)
def test_a_balance_leads_with_the_load_of_each_named_node(metric, name, column, tmp_path):
    table = jobs().assign(cpu_usage=np.resize([0.2, 0.5, 1.5], 30))
    result = ksched.evaluate(PAIR, table, nodes=nodes(), primary=[metric], usage={}, seed=[1], **QUIET)
    assert open_figures(result, tmp_path) == ["change", name]
    figure = result.plot(name)
    assert set(NAMES) <= set(texts(figure))
    drawn = data_of(figure)
    bin_s = 60 * 2 * drawn["x"].min()
    for policy in PAIR:
        areas = drawn[drawn["policy"] == policy].groupby("node")["allocated"].sum() * bin_s * 16 / 100
        expected = core_seconds(result, policy, table.set_index("job")[column]).reindex(NAMES, fill_value=0)
        assert areas.to_dict() == pytest.approx(expected.to_dict(), rel=1e-3)


def test_nodes_that_share_rows_keep_their_spread():
    """Each node is full once, so that means of neighbours would never be."""
    table = pd.DataFrame({"submit": np.repeat(100 * np.arange(4), 50), "run": 99, "cpu": 16, "mem_gb": 1})
    cluster = nodes([f"n{number}" for number in range(200)])
    result = ksched.evaluate(["Random", "FirstFit"], table, nodes=cluster, primary=["imbalance_mean.cpu"], **QUIET)
    drawn = data_of(result.plot("nodes")).query("policy == 'Random' and allocated > 0")
    assert drawn["row"].max() == 19  # a quarter of 80 rows
    assert drawn["allocated"].min() >= 85


def test_rows_of_a_heat_map_have_the_names_of_nodes_or_their_kinds():
    def labels(names, **columns):
        table = jobs().assign(prefers="disk=ssd")
        return set(texts(ksched.evaluate(PAIR, table, nodes=nodes(names, **columns), seed=[1], **QUIET).plot("nodes")))

    assert {"alder (disk=ssd)", "birch (disk=hdd)"} <= labels(NAMES, labels=["disk=ssd", "disk=hdd"] * 2)
    names = [f"{kind}-{number}" for kind in ("m5", "m6", "c7") for number in range(6)]
    assert {"m5", "m6", "c7"} <= labels(names, cpu=np.repeat([8, 16, 32], 6))


@pytest.mark.parametrize(
    ("metric", "name"),
    [("job_wait_mean", "wait_tail"), ("job_completion_mean", "jct_cdf"), ("job_completion_p99", "completion_tail")],
)
def test_a_time_leads_with_its_distribution(metric, name, tmp_path):
    keys = {"replay": {"estimates": "run-time"}, "primary": [metric], "seed": [1]}
    result = ksched.evaluate(["Fifo", "ShortestJobFirst"], jobs(), nodes=nodes(["one"], cpu=4), **keys, **QUIET)
    shown = open_figures(result, tmp_path)
    assert shown[:2] == ["change", name] and len(shown) == len(set(shown))
    assert "By size" not in set(data_of(result.plot("causes"))["panel"])  # all jobs have one size


def test_energy_leads_with_power(tmp_path):
    cluster = nodes(idle_watts=50, max_watts=[100, 200, 300, 400])
    keys = {"primary": ["energy"], "energy": {"switch_off_empty": False}, "seed": [1]}
    result = ksched.evaluate(["default", "FirstFit"], jobs(), nodes=cluster, **keys, **QUIET)
    assert open_figures(result, tmp_path)[:2] == ["change", "power"]
    for policy, drawn in data_of(result.plot("power")).groupby("policy"):
        served = core_seconds(result, policy, lambda job: 2).reindex(NAMES, fill_value=0)
        joules = 4 * 50 * 60 * drawn["x"].max() + served.to_numpy() @ (cluster["max_watts"] - 50) / 16
        assert 1000 * 60 * np.diff(drawn["x"]) @ drawn["load"][:-1] == pytest.approx(joules, rel=1e-3)


def test_call_latency_leads_with_its_distribution(cli):
    Path("calls.csv").write_text("caller,called,rate,zone\n,web,30,east\n,web,10,west\n")
    Path("trips.csv").write_text("from,to,rtt_ms\neast,west,20\neast,north,50\nwest,north,80\n")
    Path("web.csv").write_text("service,submit,end,cpu,mem_gb\nweb,0,600,1,1\n")
    Path("nodes.csv").write_text("name,cpu,mem_gb,zone\nnear,2,2,east\nother,3,3,west\nfar,64,64,north\n")
    inputs = ["web.csv", "--nodes", "nodes.csv", "--calls", "calls.csv", "--round-trips", "trips.csv"]
    options = ["--rival", "none", "--draws", "0", "--figures", "-j", "1", "-o", "out"]
    done = cli("compare", *inputs, "--policy", "MostAllocated", *options)
    assert done.code == 0, done.err
    page = Path("out/report/index.html").read_text(encoding="utf-8")
    assert re.findall(r'<figure id="(\w+)"', page)[:2] == ["change", "latency_cdf"]
    assert Path("out/report/figures/latency_cdf.pdf").exists()
    curves = data_of(ksched.report.plot("out", "latency_cdf")).groupby("policy")
    shares = {policy: np.interp([10, 30, 60, 82], one["latency"], one["share"]).tolist() for policy, one in curves}
    assert shares == {"default": [0, 0, 75, 100], "MostAllocated": [75, 100, 100, 100]}


def test_the_band_of_call_latency_spans_the_replicates(tmp_path):
    """The seed puts the only replica beside its callers, or 20 ms away."""
    (tmp_path / "calls.csv").write_text("caller,called,rate,zone\n,web,30,east\n")
    (tmp_path / "trips.csv").write_text("from,to,rtt_ms\neast,west,20\n")
    web = pd.DataFrame({"service": ["web"], "submit": 0, "end": 600, "cpu": 1, "mem_gb": 1})
    cluster = nodes(["near", "far"], zone=["east", "west"])
    traffic = {"calls": str(tmp_path / "calls.csv"), "round_trips": str(tmp_path / "trips.csv")}
    result = ksched.evaluate(["default"], web, nodes=cluster, traffic=traffic, seed=[1, 2, 3, 4, 5, 6], **QUIET)
    curve = data_of(result.plot("latency_cdf"))
    low, mean, high = (np.interp(10, curve["latency"], curve[column]) for column in ("lo", "share", "hi"))
    assert 0 == low < mean < high == 100


def test_a_change_that_is_noise_has_no_causes_on_the_first_page(tmp_path):
    cluster = nodes(speed=[1.0001, 1, 1, 1])
    result = ksched.evaluate(["default", "FirstFit"], jobs(), nodes=cluster, primary=["imbalance_mean.cpu"], **QUIET)
    (workload,) = result.comparison.workloads
    assert result.comparison.row("FirstFit", workload, "job_completion_mean")["diff"] < 0
    assert cause(result.comparison, workload) == ""
    assert not {"causes", "jct_cdf"} & set(open_figures(result, tmp_path))
    assert (tmp_path / "tables" / "causes.csv").exists()


def test_texts_of_a_figure_are_drawn_as_they_are():
    names = ["", "null", "NA", "NaN", "007", "1e3", "true", "2026-01-02"]
    frame = pd.DataFrame({"row": list("abcdefgh"), "name": names})
    layer = mark("text", y=category("row", frame["row"]), text={"field": "name"})
    drawn = texts(Figure("names", "", "", chart(frame, [layer], 200)))
    assert drawn == [*frame["row"], *names[1:]]


def test_an_unused_node_is_blank():
    result = ksched.evaluate(
        ["FirstFit", "MostAllocated"], jobs(4), nodes=nodes(["a", "b"], cpu=[1, 16]), seed=[1], **QUIET
    )
    first_rows = re.findall(r'<path d="M0,0h[\d.]{3,}v[\d.]+h-[\d.]+Z"([^>]*)/>', result.plot("nodes").svg(3.33))
    assert first_rows[:2] == ["", ""], "in both panels, the node that no job fits has no fill"


def test_a_trade_off_has_the_first_two_primary_metrics_or_those_that_are_asked_for():
    result = ksched.evaluate(PAIR, jobs(), nodes=nodes(), primary=["nodes_in_use_mean", "makespan"], **QUIET)
    assert result.plot("trade_off").title == "Node-hours against makespan"
    assert result.plot("trade_off", y="makespan").title == "Makespan against node-hours"
    figure = result.plot("trade_off", x="imbalance_mean.cpu", y="nodes_used")
    means = result.summary(["imbalance_mean.cpu", "nodes_used"])
    assert data_of(figure)[["cost", "value"]].to_numpy() == pytest.approx(means.to_numpy(), rel=1e-4)
    for name, x, hint in [
        ("trade_off", "imbalance_mean", "imbalance_mean.cpu"),
        ("trade_off", "makespam", "makespan"),
        ("jct_cdf", "makespan", "only for 'trade_off'"),
    ]:
        with pytest.raises(InputError, match=hint):
            result.plot(name, x=x)


def test_a_setting_has_the_name_of_its_parameter():
    keys = {"axes": {"end": ["20m", "1h"]}, "replay": {"horizon": "${end}"}}
    result = ksched.evaluate(PAIR, jobs(), nodes=nodes(), **keys, **QUIET)
    assert re.findall(r"^\{(.*?)\} & \{default", main_table(result.comparison), re.MULTILINE)[:2] == [
        "end 20m",
        "end 1h",
    ]
    assert {"end 20m", "end 1h"} <= set(texts(result.plot("matrix")))


@pytest.fixture(scope="module", params=["two", "eight", "awkward", "grid"])
def study(request):
    policies = {"two": PAIR, "awkward": dict(zip(AWKWARD, EIGHT, strict=True))}.get(request.param, EIGHT)
    keys = {"primary": ["imbalance_mean.cpu"], "seed": list(range(6))}
    if request.param == "grid":
        policies = EIGHT[:4]
        keys |= {"axes": {"load": [1, 2, 3]}, "edit": {"load": "${load}"}}
    return ksched.evaluate(policies, jobs(), nodes=nodes(), **keys, **QUIET).comparison


def test_the_paper_gets_one_table_with_a_neutral_caption_and_intervals(study):
    text = main_table(study)
    comments, _, table = text.partition(r"\begin{table*}")
    assert r"\begin{table" not in table and "imported" not in text
    assert re.search(r"^% .*imbalance", comments, re.MULTILINE)
    (caption,) = re.findall(r"\\caption.*", table)
    assert "CPU load imbalance by policy" in caption and "6 seeds" in caption
    assert "30 jobs (30 pods) on 4 nodes" in caption or "3 settings" in caption
    assert not re.search("better|worse|significant|wins", caption)

    rows = study.frame.query("metric == 'imbalance_mean' and part == 'cpu'").dropna(subset="typical_lo")
    printed = re.findall(r"\{([-+\d.]+) to ([-+\d.]+) pp\}", table.replace("$-$", "-"))
    expected = rows[["typical_lo", "typical_hi"]].to_numpy()
    rounded = pytest.approx(np.sort(expected, axis=0), rel=0.05, abs=0.005)  # two digits, and at most two decimals
    assert len(printed) and np.sort(np.float64(printed), axis=0) == rounded


def test_each_table_of_a_report_has_a_label_of_its_own(study):
    files = PageFiles(study)
    html.render(study, {}, sections=all_sections(study), files=files)
    tables = [main_table(study), *(text.decode() for path, text in files.contents.items() if path.endswith(".tex"))]
    labels = [re.findall(r"\\label\{(tab:[\w.:/-]+)\}", table) for table in tables]
    assert len({label for (label,) in labels}) == len(tables) > 2


@pytest.mark.needs("pdflatex")
@pytest.mark.release(sampled_by="test_the_paper_gets_one_table_with_a_neutral_caption_and_intervals")
@pytest.mark.parametrize("layout", ["10pt", "11pt", "12pt", "twocolumn"])
def test_the_table_compiles_and_fits_the_page(study, layout, tmp_path):
    files = PageFiles(study)
    html.render(study, {}, sections=all_sections(study), files=files)
    of_page = "".join(text.decode() for path, text in files.contents.items() if path.endswith(".tex"))
    preamble = rf"\documentclass[{layout}]{{article}}\usepackage{{booktabs}}"
    document = f"{preamble}\\begin{{document}}\n{main_table(study)}{of_page}\\end{{document}}"
    (tmp_path / "a.tex").write_text(document, encoding="utf-8")
    done = subprocess.run(["pdflatex", "-halt-on-error", "-draftmode", "a.tex"], cwd=tmp_path, capture_output=True)
    assert done.returncode == 0 and not re.search(b"Overfull|too large", done.stdout), done.stdout[-1000:]
