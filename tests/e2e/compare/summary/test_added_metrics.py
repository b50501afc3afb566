"""Each metric that an experiment lists has a row in the summary, on the page and in main.tex."""

import json
import re

import pytest

pytestmark = pytest.mark.slow

METRICS = """
from ksched.report import metric

@metric("on_big", title="Pods on the big node", unit="%", better="higher")
def on_big(run):
    return float(100 * (run.pods["node"] == "big").mean())

@metric("never", title="Always nothing", unit="jobs", better="lower")
def never(run):
    return 0.0
"""
LISTED = ["mine.py:on_big", "mine.py:never", "ksched.report.metrics.outcomes:scheduled_pods"]
TITLES = ("Pods on the big node", "Always nothing", "Scheduled pods")
POLICIES = {"default": {}, "tight": "BestFit"}
STUDIES = {
    "one workload": {"axes": {"policy": POLICIES}},
    "sweep": {"axes": {"policy": POLICIES | {"tight": {"score": {"BestFit": "${weight}"}}}, "weight": [1, 2]}},
    "grid": {"axes": {"policy": POLICIES, "load": [1, 2, 3, 4]}, "trace": {"edit": {"load": "${load}"}}},
}


@pytest.mark.parametrize("study", STUDIES)
def test_listed_metrics_have_rows(cli, tmp_path, monkeypatch, study):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "mine.py").write_text(METRICS)
    # Each job runs alone. The default profile puts it on the big node, and best fit on the small one.
    (tmp_path / "jobs.csv").write_text("submit,run,cpu,mem_gb\n0,10,1,1\n100,10,1,1\n")
    (tmp_path / "nodes.csv").write_text("name,cpu,mem_gb\nbig,8,8\nsmall,2,2\n")
    keys = {"name": "study", "primary": ["job_completion_mean"], "metrics": LISTED, **STUDIES[study]}
    keys["trace"] = {"jobs": "jobs.csv", "nodes": "nodes.csv", **keys.get("trace", {})}
    (tmp_path / "study.yaml").write_text(json.dumps(keys))

    done = cli("compare", "study.yaml", "-j", "1", "--no-figures", "-o", "out")
    assert done.code == 0, done.err
    page = (tmp_path / "out/report/index.html").read_text()
    # A heading of the LaTeX table may be wrapped.
    latex = (tmp_path / "out/report/tables/main.tex").read_text().replace(r"}\\{", " ")
    for title in TITLES:
        assert re.search(f"^{title}", done.out, re.MULTILINE)
        assert title in page
        assert title in latex
    rows = re.findall(r"100(?:\.0)?% +0(?:\.0)?%", done.out)
    assert len(rows) == (4 if study == "grid" else 1)
