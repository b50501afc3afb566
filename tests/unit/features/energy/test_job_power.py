"""The jobs' own power, against closed forms."""

import pandas as pd
import pytest
import yaml
from typer.testing import CliRunner

import ksched
from ksched.cli.app import app
from ksched.common.power.options import WATTS_COLUMN
from ksched.errors import InputError
from ksched.traces import from_jobs
from ksched.traces.own_columns import job_columns

JOBS = pd.DataFrame({"submit_h": [0, 1], "run_h": [3, 1], "cpu": [1, 2], "power_kw": [6, 4]})
JOB_KWH = 6 * 3 + 4 * 1
NODE = pd.DataFrame({"name": ["a"], "cpu": 4, "idle_watts": 100, "max_watts": 500, "pue": 1.5})


def watts_of(jobs, **options):
    cells = job_columns(from_jobs(jobs, NODE, **options).pods).get(WATTS_COLUMN)
    return None if cells is None else cells.to_pylist()


@pytest.mark.parametrize(
    ("header", "cell", "options", "watts"),
    [
        ("power_kw", 2, {}, 2000),
        ("Power (W)", 2, {}, 2),
        ("avgPowerWatts", 2, {}, 2),
        ("watts", 2, {}, 2),
        ("power", "2 kW", {}, 2000),
        ("power", 2, {"units": {"power": "kW"}}, 2000),
        ("draw", 2, {"columns": {"power": "draw"}, "units": {"power": "W"}}, 2),
        ("power", 2, {}, None),
        ("power_kwh", 2, {}, None),
        ("power_cap_w", 2, {}, None),
        ("power_w", "high", {}, None),
        ("power_kw", 2, {"columns": {"power": ""}}, None),
    ],
)
def test_power_is_read_only_with_a_stated_unit(header, cell, options, watts):
    jobs = [{"submit_s": 0, "run_s": 60, "cpu": 1, header: cell}]
    assert watts_of(jobs, **options) == (None if watts is None else [watts])


def test_a_chosen_column_needs_a_unit_and_valid_cells():
    with pytest.raises(InputError, match="--unit power=W or kW"):
        watts_of(JOBS.rename(columns={"power_kw": "draw"}), columns={"power": "draw"})
    with pytest.raises(InputError, match=r"(?s)negative.*--column power="):
        watts_of(JOBS.assign(power_kw=[1, -2]))


@pytest.mark.parametrize(("header", "watts"), [("power_w", 100), ("power_per_pod_w", 300)])
def test_the_pods_of_a_row_share_its_power(header, watts):
    assert watts_of([{"submit_s": 0, "run_s": 60, "cpu": 1, "pods": 3, header: 300}]) == [watts] * 3


@pytest.mark.parametrize("header", ["power_per_core_w", "wattsPerGpu_w"])
def test_a_power_per_core_is_not_taken_for_that_of_a_pod(header):
    with pytest.raises(InputError, match="is per core or GPU"):
        watts_of(JOBS.rename(columns={"power_kw": header}), columns={"power": header})


def test_the_import_shows_the_power_in_watts():
    readings = from_jobs(JOBS, NODE).manifest.readings
    (power,) = (column for reading in readings for column in reading.columns if column.meaning == "power")
    assert power.values == ("6,000 W", "4,000 W")


def test_containers_are_summed_and_samples_averaged():
    samples = {"time_s": [0, 60, 0, 60], "container": ["x", "x", "y", "y"], "power_kw": [1, 3, 0.5, 0.5]}
    assert watts_of(pd.DataFrame(samples | {"pod": "web", "cpu": 1})) == [2500]


def evaluate(jobs=JOBS, nodes=NODE, policy="default", **keys):
    return ksched.evaluate({"mine": policy}, jobs, nodes=nodes, defaults="fixed", jobs=1, progress=False, **keys)


def values(result, *metrics):
    return result.summary(list(metrics)).iloc[0].tolist()


@pytest.mark.slow
@pytest.mark.parametrize("full_model", [False, True])
def test_it_gives_energy_carbon_and_price(full_model):
    result = evaluate(energy={"carbon": 400, "price": 0.2}, cluster={"full_model": full_model})
    kwh = 1.5 * (JOB_KWH + 0.1 * 3)
    expected = [kwh, 1.5 * JOB_KWH, 0.4 * kwh, 0.2 * kwh]
    assert values(result, "energy", "job_energy", "carbon", "energy_price") == pytest.approx(expected)


@pytest.mark.slow
@pytest.mark.parametrize(("more", "keys", "watts"), [({}, {}, 200), ({"cpu_used": [0.5, 1]}, {"usage": {}}, 100)])
def test_a_job_without_power_keeps_its_estimate(more, keys, watts):
    result = evaluate(JOBS.assign(power_kw=[6, None], **more), **keys)
    assert values(result, "job_energy") == pytest.approx([1.5 * (18 + watts / 1000)])


class Doubles:
    name = "Doubles"

    def plan_jobs(self, plan, jobs, nodes):
        for row in range(len(jobs)):
            plan.run(row, 4)


@pytest.mark.slow
def test_the_further_workers_of_an_elastic_job_draw_it_too():
    jobs = pd.DataFrame([{"submit_h": 0, "run_h": 3, "cpu": 1, "pods": 2, "gang_min": 2, "power_kw": 2}])
    result = evaluate(jobs, policy=Doubles, run_time={"scaling": {2: 1.5}})
    assert values(result, "job_energy") == pytest.approx([1.5 * 4 * 2], rel=1e-3)


@pytest.mark.slow
def test_a_packing_problem_has_the_sum():
    assert values(evaluate(JOBS[["cpu", "power_kw"]]), "power_final") == pytest.approx([1.5 * 10_100])


@pytest.mark.slow
@pytest.mark.parametrize("full_model", [False, True])
def test_a_power_model_reads_it(tmp_path, full_model):
    (tmp_path / "lossy.py").write_text(
        "class Lossy:\n    def watts(self, nodes):\n        return nodes.job_watts / 0.8\n"
    )
    result = evaluate(energy={"model": f"{tmp_path}/lossy.py:Lossy"}, cluster={"full_model": full_model})
    assert values(result, "energy") == pytest.approx([1.5 * JOB_KWH / 0.8])
    assert "replace the jobs' power" not in " ".join(str(result).split())


@pytest.mark.slow
def test_the_summary_names_a_model_that_leaves_it_out(tmp_path):
    (tmp_path / "flat.py").write_text("class Flat:\n    def watts(self, nodes):\n        return 9 * nodes.in_use\n")
    assert "replace the jobs' power" in " ".join(str(evaluate(energy={"model": f"{tmp_path}/flat.py:Flat"})).split())


class UnderCap:
    """Keeps each node under 8 kW."""

    name = "UnderCap"
    node_local = True

    def filter(self, cycle, pod, nodes):
        assert pod.watts == 1000 * pod.column("power_kw")
        return nodes.job_watts + pod.watts <= 8000


@pytest.mark.slow
def test_a_plugin_reads_it_in_watts_and_as_written():
    jobs = evaluate(policy=UnderCap).table("jobs")
    assert sorted(jobs["wait_s"]) == pytest.approx([0, 2 * 3600], abs=1)


@pytest.mark.slow
def test_power_aware_weighs_it_against_waking_a_node():
    """On the idle node, a pod adds its power and 1 kW. On the busy one, it adds twice its power."""
    nodes = pd.DataFrame({"name": ["busy", "idle"], "cpu": 8, "idle_watts": 1000, "max_watts": 1100, "pue": [2, 1]})
    jobs = pd.DataFrame({"submit_s": [0, 10, 30, 50], "run_s": [99, 9, 9, 9], "cpu": 1, "power_w": [1, 500, 3000, 500]})
    jobs["node_selector"] = ["kubernetes.io/hostname=busy", None, None, None]
    pods = evaluate(jobs, nodes, {"score": {"PowerAware": 1}}).table("pods").sort_values("t_create_us")
    assert pods["node"].tolist() == ["busy", "busy", "idle", "busy"]


@pytest.mark.slow
def test_files_and_searches_count_it(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    jobs = JOBS.rename(columns={"power_kw": "power"})
    nodes = NODE[["name", "cpu"]]
    jobs.to_csv("jobs.csv", index=False)
    nodes.to_csv("nodes.csv", index=False)
    trace = {"jobs": "jobs.csv", "nodes": "nodes.csv", "units": {"power": "kW"}}
    (tmp_path / "study.yaml").write_text(yaml.safe_dump({"name": "study", "defaults": "fixed", "trace": trace}))
    flags = ["jobs.csv", "--nodes", "nodes.csv", "--unit", "power=kW", "--policy", "PowerAware", "--rival", "none"]
    for out, words in {"file": ["study.yaml"], "flags": [*flags, "--draws", "0"]}.items():
        done = CliRunner().invoke(app, ["compare", *words, "-j", "1", "--no-figures", "-o", out])
        assert done.exit_code == 0, done.output
        rows = ksched.compare(ksched.open_results(out)).per_run.query("metric == 'job_energy'")
        assert rows["value"].tolist() == pytest.approx([JOB_KWH] * max(len(rows), 1))

    with ksched.Objective(jobs, nodes=nodes, units={"power": "kW"}, metric="job_energy") as objective:
        assert objective("MostAllocated").value == pytest.approx(JOB_KWH)
