"""The printed summary of seeded random studies agrees with their stored metrics, and omits no large change."""

import html
import pickle
import re
from pathlib import Path

import numpy as np
import pandas as pd
import pytest
import yaml

import ksched
from ksched.report.export.latex import escape
from ksched.traces import from_jobs, write_trace

pytestmark = pytest.mark.slow

NODES = pd.DataFrame({"name": [f"n{number}" for number in range(4)], "cpu": 16, "mem_gb": 64})
CRASHES = {"schedule": [{"at": f"{10 * (k + 1)}m", "for": "10m", "node_crash": {"node": f"n{k}"}} for k in range(2)]}
POLICIES = [
    "ShortestJobFirst",
    "Fifo",
    "ShortestRemainingTime",
    "LeastAllocated",
    "FirstFit",
    {"profile": "FirstFit", "decision_time": "20s"},
]
ROWS = {
    "job_wait_mean": "Mean job wait",
    "job_wait_p99": "P99 job wait",
    "job_completion_mean": "Mean JCT",
    "makespan": "Makespan",
    "unscheduled_pods": "Unscheduled pods",
    "deadline_misses": "Missed deadlines",
    "wasted_work": "Wasted CPU time",
    "node_hours_in_use": "Node-hours",
}
SECONDS = {"ms": 0.001, "s": 1, "min": 60, "h": 3600, "d": 86_400}


def write_study(seed, count=40):
    draw = np.random.default_rng(seed)
    jobs = pd.DataFrame({"cpu": draw.choice([1, 2, 4, 8, 12], count), "mem_gb": draw.choice([2, 8, 24], count)})
    jobs["run"] = 1 + draw.lognormal(6, 1, count).astype(int)
    load = draw.choice([0.3, 0.9, 1.5])
    jobs["submit"] = draw.exponential((jobs.cpu * jobs.run).mean() / (64 * load), count).cumsum().astype(int)
    if draw.random() < 0.5:
        jobs["deadline"] = jobs.submit + 2 * jobs.run
    if draw.random() < 0.3:
        jobs["priority"] = draw.choice([0, 100], count)
    write_trace(from_jobs(jobs, NODES), Path("jobs"))
    study = {
        "name": "study",
        "defaults": "auto",
        "rivals": [],
        "axes": {"policy": {"mine": POLICIES[seed % len(POLICIES)]}, "seed": [1, 2]},
        "trace": {"path": "jobs", "replicates": {"draws": 0}},
    }
    if draw.random() < 0.4:
        study["faults"] = CRASHES
    if "priority" in jobs:  # without the key, a policy that suspends jobs is not compared
        study["on_preemption"] = "restart"
    Path("study.yaml").write_text(yaml.safe_dump(study))
    return jobs


def assert_shows(text, value, unit):
    number, suffix = re.match(r"([\d,.]+) ?(\w*)", text).groups()
    factor = SECONDS[suffix] if unit == "s" else 1
    last_digit = 10.0 ** -len(number.partition(".")[2])
    assert float(number.replace(",", "")) == pytest.approx(value / factor, abs=0.501 * last_digit)


def largest_regression(stored, jobs, primary):
    """Name the metric with the largest loss as a share of its whole, if that is at least 5%."""
    wholes = {
        "s": stored.baseline["job_completion_mean"],
        "%": 100,
        "pods": len(jobs),
        "h": (jobs.cpu * jobs.run).sum() / 3600,
    }
    sizes = {}
    for row in stored.drop(primary).itertuples():
        whole = 0 if row.Index == "node_hours_in_use" else wholes[row.unit]
        sizes[row.Index] = (row.value - row.baseline) / max(row.value, row.baseline, whole)
    name = max(sizes, key=sizes.get)
    return name if sizes[name] >= 0.05 else None


@pytest.mark.parametrize("seed", range(24))
@pytest.mark.sample(3, release=9)
def test_summary_matches_stored_metrics(seed, cli, monkeypatch):
    monkeypatch.setenv("COLUMNS", "80")
    jobs = write_study(seed)
    done = cli("compare", "study.yaml", "-j", "1", "--no-figures", "-o", "out")
    assert done.code == 0, done.err
    prose, table, *_ = done.out.split("\n\n")
    printed = {title: cells for title, *cells in (re.split("  +", line) for line in table.splitlines()[1:])}
    stored = pd.read_csv("out/report/tables/comparison.csv").query("policy == 'mine' and metric in @ROWS")
    stored = stored.set_index("metric")

    for row in stored.itertuples():
        assert (ROWS[row.Index] in printed) == bool(row.value or row.baseline or row.family == "primary"), done.out
        if ROWS[row.Index] in printed:
            baseline, mine, *_ = printed[ROWS[row.Index]]
            assert_shows(baseline, row.baseline, row.unit)
            assert_shows(mine, row.value, row.unit)
    assert len(prose.split()) <= 80 and len(printed) <= 10
    assert max(map(len, table.splitlines())) <= 80

    answer = ksched.compare(ksched.open_results("out")).answer
    if largest := largest_regression(stored, jobs, answer.column.metric):
        assert ROWS[largest].lower() in " ".join(prose.lower().split())
    assert str(pickle.loads(pickle.dumps(answer))) == str(answer)

    page = Path("out/report/index.html").read_text(encoding="utf-8")
    page_rows = dict(re.findall("<tr><th>(.*?)</th>(.*)", page[page.index("<tbody>") : page.index("</tbody>")]))
    latex = Path("out/report/tables/main.tex").read_text(encoding="utf-8")
    body = latex.partition(r"\midrule")[2].replace("\n{~~~", "{")  # a row continues in its indented lines
    latex_rows = dict(re.findall(r"^\{(.*?)\} &(.*)", body, re.MULTILINE))
    assert list(page_rows) == list(latex_rows) == list(printed)
    for title, cells in printed.items():
        for cell in cells:
            assert cell in " ".join(html.unescape(page_rows[title]).split())
            assert escape(cell) in latex_rows[title]
