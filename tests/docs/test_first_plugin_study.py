"""The first plugin's study shows what the default profile reaches with a soft taint."""

import io
import re
import subprocess
import sys
from pathlib import Path

import pandas as pd
import pytest

import ksched

STUDY = Path(__file__).resolve().parents[2] / "experiments" / "first-plugin"
TAINT = "disk=ssd:PreferNoSchedule"


def preferences_met(jobs, nodes):
    result = ksched.evaluate({"default": {}}, jobs, nodes=nodes, seed=0, jobs=1, progress=False)
    return result.summary("preferences_met").iloc[0, 0]


def test_the_readme_and_the_first_study_have_one_plugin():
    pages = (STUDY.parents[1] / name for name in ("README.md", "docs/first-study.md"))
    readme, study = (re.search(r"# file: ssd.py\n.*?```", page.read_text("utf-8"), re.DOTALL)[0] for page in pages)
    assert readme == study


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(4))
def test_a_taint_with_a_toleration_gives_the_last_column(seed):
    table = subprocess.check_output([sys.executable, STUDY / "make_jobs.py", str(seed)], text=True)
    jobs = pd.read_csv(io.StringIO(table))
    nodes = pd.read_csv(STUDY / "nodes.csv")
    nodes.loc[(nodes["disk"] == "ssd") & nodes["taints"].isna(), "taints"] = TAINT
    tolerating = jobs.assign(tolerations=jobs["prefers"].replace("disk=ssd", TAINT))

    page = (STUDY / "README.md").read_text(encoding="utf-8")
    (row,) = (line for line in page.splitlines() if line.startswith(f"| {seed} |"))
    assert row.endswith(f"| {preferences_met(tolerating, nodes):.1f}% |")
    assert 37 <= round(preferences_met(jobs, nodes)) <= 44
