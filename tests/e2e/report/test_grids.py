"""A grid's report: its curves, its short page, the details on request, and the number of jobs as an axis.

All jobs arrive at once, and each needs a whole node. With n jobs of r seconds on one node, the mean wait is
r (n - 1) / 2 under every policy.
"""

import io
import re
from pathlib import Path

import pandas as pd
import pytest
from scipy import stats

import ksched
from ksched.errors import InputError

pytestmark = pytest.mark.slow

NODES = [{"name": "n", "cpu": 4, "mem_gb": 8}]
TABLES = {"a": (3, 100), "b": (5, 100), "c": (3, 110), "d": (3, 150)}
"""The number of jobs and their run time."""
COMPARE = "compare a.csv b.csv c.csv d.csv --nodes nodes.csv --policy BestFit --rival none --metric job_wait_mean -j 1"


def table(count, run_s):
    return pd.DataFrame({"job": range(count), "submit": 0, "run": run_s, "cpu": 4, "mem_gb": 1})


def points(figure):
    return pd.read_csv(io.StringIO(figure.spec["data"]["values"]), keep_default_na=False)


def evaluate(policies=("default", "BestFit"), **keys):
    tables = [table(*one) for one in TABLES.values()]
    keys = {"nodes": NODES, "primary": ["job_wait_mean"], "jobs": 1, "progress": False, **keys}
    return ksched.evaluate(list(policies), tables, **keys)


@pytest.fixture
def files(cli):
    pd.DataFrame(NODES).to_csv("nodes.csv", index=False)
    for name, one in TABLES.items():
        table(*one).to_csv(f"{name}.csv", index=False)


def test_tables_of_different_sizes_are_replicates_with_a_warning():
    result = evaluate()
    assert len(result.comparison.workloads) == 1
    (warning,) = (one for one in result.answer.warnings if one.kind == "different-sizes")
    assert "from 3 to 5 jobs" in warning.text and "--by-size" in warning.text


def test_equal_sizes_are_the_replicates_of_a_point():
    result = evaluate(by_size=True, axes={"count": [1, 2]}, edit={"nodes": "${count}"})
    assert not [one for one in result.answer.warnings if one.kind in ("different-sizes", "incomplete")]

    drawn = points(result.plot("sweep-jobs"))
    assert drawn["panel"].unique().tolist() == ["count 1", "count 2"]
    small, large = drawn.query("line == 'BestFit' and panel == 'count 1'")[["x", "lo", "y", "hi"]].to_numpy()
    waits = [100, 110, 150]
    low, high = stats.t.interval(0.95, 2, loc=120, scale=stats.sem(waits))
    assert small == pytest.approx([3, low, 120, high], rel=1e-3)
    assert large == pytest.approx([5, 200, 200, 200], rel=1e-3)

    # On two nodes, only the third job waits.
    two_nodes = points(result.plot("sweep-count")).query("line == 'default' and panel == 'jobs 3' and x == 2")
    assert two_nodes["y"].item() == pytest.approx(40, rel=1e-3)


def test_a_single_policy_has_a_curve():
    assert points(evaluate(["default"], by_size=True).plot("sweep-jobs"))["x"].tolist() == [3, 5]


@pytest.mark.parametrize(
    ("workload", "keys", "message"),
    [
        (table(3, 100), {}, "needs a list of tables"),
        ([table(3, 100), table(5, 100)], {"seed": 2}, "no seed selects a table"),
        ([table(3, 100), table(5, 100)], {"axes": {"jobs": [1]}, "edit": {"nodes": "${jobs}"}}, "'jobs' already"),
        ([table(3, 100), table(5, 100)], {"replicates": {"draws": 2}}, "replicates already"),
    ],
)
def test_an_axis_of_sizes_is_refused(workload, keys, message):
    with pytest.raises(InputError, match=message):
        ksched.evaluate("BestFit", workload, nodes=NODES, by_size=True, progress=False, **keys)


def test_a_capacity_search_refuses_an_axis_of_sizes():
    with pytest.raises(InputError, match="by_size"):
        ksched.capacity("default", [table(3, 100), table(5, 100)], nodes=NODES, by_size=True, progress=False)


def figure_names():
    folder = Path("out/report/figures")
    return {path.relative_to(folder).with_suffix("").as_posix() for path in folder.rglob("*.pdf")}


def shapes_of_tables():
    return {path.stem: pd.read_csv(path).shape for path in Path("out/report/tables").glob("*.csv")}


def test_the_details_of_a_cell_are_made_on_request(cli, files):
    arguments = [*COMPARE.replace("BestFit", "ShortestJobFirst").split(), "--by-size", "-o", "out"]
    done = cli(*arguments)
    assert re.search(r"jobs 3 .*\njobs 5 ", done.out) and "Makespan" not in done.out
    page = Path("out/report/index.html").read_text(encoding="utf-8")
    assert "varies over 4 job tables, each replayed once. Each setting has at most 3." in page
    order = ['class="finding"', 'id="sweep-jobs"', "<table", "<details"]
    assert sorted(order, key=page.index) == order
    assert "--details jobs=3" in page and 'class="workload"' not in page
    assert not Path("out/divergence.json").exists()
    assert not figure_names()
    assert cli("report", "out").code == 0
    overview = figure_names()
    assert "sweep-jobs" in overview and not any(name[0].isdigit() for name in overview)
    short = shapes_of_tables()

    assert cli("report", "out", "--details", "jobs=4").code == 2
    assert cli("report", "out", "--details", "jobs=5").code == 0
    assert {name[:5] for name in figure_names() - overview} == {"02-5/"}
    assert pd.read_csv("out/report/tables/divergence.csv")["workload"].tolist() == [5]

    assert cli(*arguments, "--figures").code == 0
    assert {name[:5] for name in figure_names() - overview} == {"01-3/", "02-5/"}
    full = shapes_of_tables()
    assert full["divergence"][0] == 2
    assert {name for name in full if full[name] != short[name]} <= {"divergence", "divergence_scores"}
