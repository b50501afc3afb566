"""A study is the same from the command line, an experiment file, `evaluate`, `tune` and `Objective`."""

import shutil
from pathlib import Path

import numpy as np
import pandas as pd
import pytest
import yaml

import ksched
from ksched.errors import InputError
from ksched.experiments import load_experiment, make_plan
from ksched.traces import from_jobs, write_trace
from tests.e2e.recordings import Recording

pytestmark = pytest.mark.slow

AUTO = {"defaults": "auto", "jobs": 1, "progress": False}
ONCE = {"replicates": {"draws": 0}}
OUTPUT = ("-o", "out", "-j", "1", "--no-figures")
POOL = {"cloud.google.com/gke-nodepool": "general"}
KEEP = """
class Keep:
    name = "Keep"

    def __init__(self, spare=0):
        self.spare = spare

    def filter(self, cycle, pod, nodes):
        return {"too full": nodes.free("cpu") - pod.request("cpu") < self.spare}
"""
MOVER = """
from ksched_plugins.job_policies.consolidate import Consolidate

class Mover(Consolidate):
    name = "Mover"
"""


@pytest.fixture(autouse=True)
def files(cli):
    Path("keep.py").write_text(KEEP)
    Path("mover.py").write_text(MOVER)


def job_table(count=30):
    random = np.random.default_rng(1)
    jobs = {"submit": 300 * np.arange(count), "run": random.choice([600, 1500, 9000], count), "cpu": 2, "mem_gb": 1}
    nodes = [{"name": f"n{number}", "cpu": 8, "mem_gb": 32, "pool": "general"} for number in range(8)]
    write_trace(from_jobs(pd.DataFrame(jobs), nodes), Path("jobs"))
    return "jobs"


def named_workload():
    rows = [f"{number},16,16,{number * 600}.0,{500 + number % 4 * 3000}.0" for number in range(20)]
    Path("Huawei-East-1-lt.csv").write_text("\n".join(["vmid,cpu,mem,at,lt", *rows]))
    return "huawei"


def history(*, services=4, packs=False, scheduler=None):
    """Record four nodes of version 1.33, a service on each of the first ones, and eight later pods."""
    recording = Recording()
    for number in range(4):
        recording.node(f"n{number}", 16, version="v1.33.2", **POOL)
    for number in range(services):
        recording.pod(f"web{number}-0", f"n{number}", -1, service=f"web{number}")

    def name_scheduler(pod):
        pod["spec"]["schedulerName"] = scheduler or "default-scheduler"

    for number in range(8):
        node = "n0" if packs else f"n{(number + 1) % 4}"
        recording.pod(f"api{number}-0", node, 0.01 * (number + 1), service=f"api{number}", edit=name_scheduler)
    return recording.trace(Path.cwd(), 3).name


def replays(directory):
    return {(run.axes["policy"], run.axes["seed"]): run.run_id for run in ksched.open_results(directory).finished}


def compare(cli, *words):
    done = cli("compare", *words, *OUTPUT)
    assert done.code == 0, done.err
    return " ".join((done.err + done.out).split())


def values(metric):
    return (
        ksched.compare(ksched.open_results("out")).per_run.query("metric == @metric").groupby("policy")["value"].mean()
    )


def primary_value(result, policy):
    """Return a policy's value in the experiment's primary metric. For a mean of nodes, the summary has the total."""
    metric, _, part = result.results.experiment["primary"][0].partition(".")
    return result.comparison.row(policy, *result.comparison.workloads, metric, part)["value"]


@pytest.mark.sample(3, release=4)
@pytest.mark.parametrize("autoscales", [False, True])
@pytest.mark.parametrize("has_prices", [False, True])
@pytest.mark.parametrize("write", [job_table, named_workload, history])
def test_every_entry_point_makes_the_same_replays(cli, monkeypatch, write, has_prices, autoscales):
    monkeypatch.setenv("KSCHED_DATA", str(Path.cwd()))
    monkeypatch.setattr("ksched.experiments.study.defaults.replicates._SEEDS", 1)
    monkeypatch.setattr("ksched.experiments.study.defaults.replicates.fewest_replicates", lambda *_: 1)
    trace = write()
    keys = {}
    options = ["--policy", "keep.py", "--arg", "spare=4000"]
    if has_prices:
        pool = ksched.evaluate(["default"], trace, jobs=1, progress=False).table("nodes")["pool"][0]
        keys["prices"] = {pool: 2}
        options += ["--price", f"{pool}=2"]
    if autoscales:
        keys["autoscaling"] = {"recorded": True}
        options += ["--autoscale"]
    compare(cli, trace, *options)
    expected = replays("out")
    answer = ksched.compare(ksched.open_results("out")).answer

    policy = {"profile": "keep.py", "args": {"Keep": {"spare": 4000}}}
    result = ksched.evaluate({"keep": policy}, trace, **keys, **AUTO)
    assert replays(result.sweep.directory) == expected
    assert str(result.answer) == str(answer)

    study = {"name": trace, "defaults": "auto", "policy": policy, "trace": trace, **keys}
    Path("study.yaml").write_text(yaml.safe_dump(study))
    assert not ksched.run_experiment("study.yaml", "out", jobs=1, progress=False).result.done
    assert replays("out") == expected
    for file in ("study.yaml", shutil.copy("out/experiment.yaml", "printout.yaml")):
        assert {spec.run_id for spec in make_plan(load_experiment(file)).selected} == set(expected.values())

    with ksched.Objective(trace, defaults="auto", isolate=False, **keys) as objective:
        assert objective(policy).value == pytest.approx(primary_value(result, "keep"), rel=1e-12)

    pytest.importorskip("optuna")
    policy["args"]["Keep"]["spare"] = "${spare}"
    train = {"trace": {"later": {"path": trace, "edit": {"from": "3m"}}}}
    study["tune"] = {"arguments": {"spare": [4000]}, "goal": answer.column.metric, "train": train, "trials": 1}
    Path("study.yaml").write_text(yaml.safe_dump(study))
    tuned = ksched.tune("study.yaml", "out", jobs=1)
    assert replays("out") == expected
    training, held_out = (ksched.open_results(folder).finished[0].config for folder in (tuned.search, "out"))
    assert training["replay"] == held_out["replay"]
    assert training["cluster"]["kubernetes"] == held_out["cluster"]["kubernetes"]


@pytest.mark.parametrize(
    ("metric", "keys"),
    [("cost_provisioned", {}), ("energy", {"energy": {"machines": {"*": [100, 300]}, "switch_off_empty": False}})],
)
def test_every_entry_point_gives_a_policy_the_baselines_autoscaler_and_scores(metric, keys):
    today = {"profile": "MostAllocated", "autoscaler": {"scale_down_unneeded_time": "30m"}}
    own_settings = {"autoscaler": {"scale_down_unneeded_time": "1m"}}
    candidates = {"plain": {}, "filter": "keep.py", "spread": "default+keep.py", "eager": own_settings}
    trace = job_table(16)
    keys = keys | {"autoscaling": {"recorded": True}, "prices": {"general": 1}, "seed": 1, "primary": [metric]}
    keys["risk_limits"] = {"slowdown_mean": None}  # the eager autoscaler delays jobs
    policies = {"today": today, **candidates}
    result = ksched.evaluate(policies, trace, baseline="today", rivals=[], **keys, **AUTO)
    expected = result.summary([metric])[metric]
    assert expected["eager"] < expected["today"] == expected["filter"]
    assert expected["plain"] == expected["spread"]

    study = {"name": trace, "defaults": "auto", "axes": {"policy": policies}, "trace": trace, "rivals": [], **keys}
    Path("study.yaml").write_text(yaml.safe_dump(study, sort_keys=False))
    planned = {spec.run_id for spec in make_plan(load_experiment("study.yaml")).selected}
    assert planned == set(replays(result.sweep.directory).values())
    with ksched.Objective(trace, baseline=today, defaults="auto", isolate=False, **keys) as objective:
        for label, candidate in candidates.items():
            outcome = objective(candidate)
            assert outcome.value == pytest.approx(expected[label], rel=1e-12), (label, outcome.error)


def test_placed_again_follows_an_edited_policy_also_if_only_that_is_run(cli):
    score = (
        "class Mine:\n    name = 'Mine'\n    def score(self, cycle, pod, nodes):\n        return nodes.{}('cpu') // 160"
    )
    study = {"name": "s", "defaults": "auto", "axes": {"policy": {"default": {}, "mine": "mine.py"}}, "rivals": []}
    Path("study.yaml").write_text(yaml.safe_dump(study | {"trace": history(), "seed": 1, "prices": {"general": 1}}))
    for column, only, nodes in (("requested", (), 1), ("free", ("--only", "policy=mine"), 4)):
        Path("mine.py").write_text(score.format(column))
        done = cli("run", "study.yaml", "-o", "out", "-j", "1", *only)
        assert done.code == 0, done.err
        assert ksched.compare(ksched.open_results("out")).answer.findings[0].placed_again == pytest.approx(nodes)
    assert ksched.results("out")["status"].tolist() == ["done", "done", "stale", "stale"]
    assert len(pd.read_parquet("out/tables/runs.parquet")) == 2


def test_a_search_gets_the_value_of_the_whole_trace_and_can_hold_out_periods():
    trace = job_table(60)
    result = ksched.evaluate("BestFit", trace, rivals=[], **AUTO)
    assert result.results.axes["seed"] == tuple("012345678")
    with ksched.Objective(trace, defaults="auto", isolate=False) as objective:
        assert objective("BestFit").value == pytest.approx(primary_value(result, "BestFit"))
    with ksched.Objective(trace, defaults="auto", holdout=2, isolate=False) as objective:
        assert objective.seeds == [1, 2, 3, 4, 5, 6]


def test_the_keys_of_the_user_win():
    keys = {"kubernetes": "1.35", "replay": {"start": "empty"}, "primary": ["capacity_in_use.cpu"], "seed": 7}
    result = ksched.evaluate("keep.py", history(), baseline="best-fit", rivals=["WorstFit"], **keys, **AUTO)
    assert result.results.axes["policy"] == ("best-fit", "keep", "WorstFit")
    assert result.answer.column.metric == "capacity_in_use"
    for run in result.results.finished:
        assert (run.config["cluster"]["kubernetes"], run.axes["seed"]) == ("1.35", "7")
        assert "start" not in run.config["replay"]


def test_the_dry_run_and_the_report_list_the_choices(cli):
    words = (history(), "--policy", "MostAllocated", "--draws", "0")
    before = compare(cli, *words, "--dry-run")
    assert "kubernetes: '1.33'" in before and "whether jobs wait" in before
    assert not Path("out").exists()

    compare(cli, *words)
    after = compare(cli, *words, "--dry-run")
    assert "primary: [nodes_in_use_mean] (no job waits under default)" in after
    assert "trace.replay.start: recorded" in after and "4 of them finished" in after
    assert "trace.replay.start" in Path("out/report/index.html").read_text("utf-8")


@pytest.mark.parametrize(
    ("keys", "nodes"),
    [
        ({}, [4, 4]),
        ({"replay": {"start": "empty"}, "kubernetes": "1.36"}, [1, 1]),
        ({"primary": ["job_wait_mean"]}, [4, 4]),
        ({"defaults": "fixed"}, [1, 4]),
    ],
)
def test_a_list_of_policies_gets_the_start_and_the_scores_of_a_study(keys, nodes):
    result = ksched.evaluate(["MostAllocated", "keep.py"], history(), jobs=1, **keys)
    assert result.summary("nodes_in_use_mean")["nodes_in_use_mean"].tolist() == nodes


@pytest.mark.parametrize(("keys", "nodes"), [({}, 4), ({"defaults": "fixed"}, 1)])
def test_an_objective_starts_as_recorded(keys, nodes):
    with ksched.Objective(history(), metric="nodes_in_use_mean", isolate=False, **keys) as objective:
        assert objective("MostAllocated").value == nodes


@pytest.mark.parametrize("baseline", ["MostAllocated", "best-fit", "packer.yaml"])
def test_a_filter_that_rejects_nothing_ties_with_any_baseline(cli, baseline):
    assert cli("profile", "export", "MostAllocated", "-o", "packer.yaml").code == 0
    Path("keys.yaml").write_text("plugins: ['keep.py:Keep']")
    policies = ("--policy", "keep.py", "--policy", "keys.yaml", "--policy", "default+keep.py")
    compare(cli, job_table(), *policies, "--baseline", baseline, "--rival", "default", "--draws", "0")
    nodes = values("nodes_in_use_mean")
    assert ksched.open_results("out").plan["baseline"] == {"policy": Path(baseline).stem}
    assert nodes["keep"] == nodes["keys"] == nodes[Path(baseline).stem] < nodes["default"] == nodes["default+keep"]


@pytest.mark.parametrize(("packs", "baseline"), [(False, "default"), (True, "MostAllocated")])
def test_the_record_chooses_the_baseline(packs, baseline):
    result = ksched.evaluate("WorstFit", history(services=1, packs=packs), rivals=[], **ONCE, **AUTO)
    added = () if baseline == "default" else ("default",)
    assert result.results.axes["policy"] == (baseline, "WorstFit", *added)


@pytest.mark.parametrize(("scheduler", "is_edited"), [(None, False), ("packer", False), ("packer", True)])
def test_a_history_after_a_switch_shows_the_saving_of_the_deployed_profile(cli, scheduler, is_edited):
    named = ("--scheduler-name", scheduler) if scheduler else ()
    assert cli("profile", "export", "MostAllocated", *named, "-o", "packer.yaml").code == 0
    if is_edited:
        with Path("packer.yaml").open("a") as file:
            file.write("  plugins: {score: {disabled: [{name: ImageLocality}]}}\n")
    after = history(services=1, packs=True, scheduler=scheduler)
    answer = ksched.evaluate("packer.yaml", after, rivals=[], **ONCE, **AUTO).answer
    (finding,) = answer.findings
    assert answer.baseline == "default"
    assert finding.result.value == finding.recorded == 1
    assert finding.result.other_value > 2
    assert not answer.assumptions.mismatches
    assert "as if it already ran packer" in str(answer)


@pytest.mark.parametrize("names", [["east"], ["east", "west"]])
def test_a_policy_that_happens_to_match_the_record_does_not_hide_the_error_of_the_baseline(cli, names):
    """The record has one node. The policy needs a second one only for the six minutes of the pod `short`."""
    recording = Recording()
    for number in range(4):
        recording.node(f"n{number}", 16, **POOL)
    recording.pod("web-0", "n0", -1, service="web")
    for number in range(8):
        recording.pod(f"api{number}-0", "n0", 0.01 * (number + 1), service=f"api{number}")
    recording.pod("short-0", "n0", 1, 1.1, cpu=4, service="short")
    recorded = recording.trace(Path.cwd(), 3)
    Path("keep.py").write_text(KEEP)
    mine = {"score": {"BestFit": 1}, "filter": ["keep.py:Keep"], "args": {"Keep": {"spare": 4000}}}
    traces = {name: {"path": shutil.copytree(recorded, name), **ONCE} for name in names}
    policies = {"default": {}, "mine": mine}
    keys = {"name": "lucky", "defaults": "auto", "rivals": [], "axes": {"trace": traces, "policy": policies}}
    Path("lucky.yaml").write_text(yaml.safe_dump(keys))
    compare(cli, "lucky.yaml")
    answer = ksched.compare(ksched.open_results("out")).answer
    assert [finding.result.value for finding in answer.findings] == pytest.approx([1 + 0.1 / 3] * len(names), rel=1e-3)
    assert "replay differs from the record" in str(answer)
    if len(names) > 1:
        result = answer.findings[0].result
        shares = (1 - result.value / result.other_value, 1 - 1 / result.other_value)
        assert answer.assumptions.mismatches[0].shares == pytest.approx(shares)


def test_a_record_that_no_policy_matches_is_still_a_mismatch():
    policies = {"default": {}, "mine": {"score": {"FreeMemory": 1}}}
    answer = ksched.evaluate(policies, history(services=1, packs=True), rivals=[], **ONCE, **AUTO).answer
    assert answer.assumptions.mismatches
    assert "already ran" not in str(answer)


def test_a_mover_is_judged_by_nodes_although_an_empty_cluster_would_need_no_move():
    policy = {"plugins": ["MostAllocated", "Consolidate"], "args": {"Consolidate": {"budget": 100}}}
    answer = ksched.evaluate({"mine": policy}, history(), rivals=[], **ONCE, **AUTO).answer
    assert answer.column.metric == "nodes_in_use_mean"
    assert answer.findings[0].result.value < answer.findings[0].result.other_value == 4


@pytest.mark.parametrize("keys", [{}, {"autoscaling": {"recorded": True}}])
def test_a_copy_of_the_rival_ties_with_it(keys):
    result = ksched.evaluate("mover.py", job_table(150), **keys, **ONCE, **AUTO)
    summary = result.summary(["nodes_in_use_mean", "moved_pods"])
    assert summary.loc["mover"].tolist() == summary.loc["Consolidate"].tolist()


def test_a_rival_gets_about_as_many_moves():
    policy = {"profile": "mover.py", "args": {"Mover": {"budget": 100, "intervalSeconds": 300}}}
    moves = ksched.evaluate({"mine": policy}, job_table(150), **ONCE, **AUTO).summary("moved_pods")["moved_pods"]
    assert moves["mine"] > 10
    assert moves["Consolidate"] == pytest.approx(moves["mine"], rel=0.3)


@pytest.mark.parametrize(("scheduler", "used", "text"), [(None, 1, "places all pods"), ("packer", 3, "others keep")])
def test_a_named_profile_places_all_pods_or_those_that_name_it(cli, capfd, scheduler, used, text):
    assert cli("profile", "export", "MostAllocated", "--scheduler-name", "packer", "-o", "packer.yaml").code == 0
    result = ksched.evaluate(["packer.yaml"], history(services=3, scheduler=scheduler), defaults="fixed", jobs=1)
    nodes = result.table("pods")["node"]
    assert nodes.notna().all() and nodes.nunique() == used
    assert text in capfd.readouterr().err


@pytest.mark.parametrize(
    ("line", "place"),
    [("policy: {score: {Unknown: 1}}", "4: policy"), ("rivals: [other]", "4: rivals"), ("prices: {x: 1}", "4: prices")],
)
def test_a_mistake_names_the_line_that_the_user_wrote(cli, line, place):
    Path("study.yaml").write_text(f"name: study\ndefaults: auto\ntrace: {job_table()}\n{line}\n")
    assert cli("compare", "study.yaml", *OUTPUT).complains(f"study.yaml:{place}")
    assert not Path("out").exists()


def test_capacity_planning_refuses_automatic_defaults():
    with pytest.raises(InputError, match="automatic defaults"):
        ksched.capacity("BestFit", job_table(), target="job_wait_mean<=1s", defaults="auto")


def test_a_batch_under_an_autoscaler_is_judged_by_its_whole_bill():
    jobs = [{"submit": second, "run": 7200, "cpu": 1, "mem_gb": 1} for second in range(4)]
    nodes = [{"name": f"n{number}", "cpu": 4, "mem_gb": 8, "price": 1} for number in range(2)]
    scaler = {"kind": "cluster-autoscaler", "scale_down_utilization_threshold": 0.4}  # half-full nodes stay
    keys = {"autoscaling": {"recorded": True, "scaler": scaler}, "rivals": []}
    result = ksched.evaluate("MostAllocated", jobs, nodes=nodes, **keys, **ONCE, **AUTO).answer.findings[0].result
    # Two nodes for two hours, or one of them only until it has been unneeded for ten minutes.
    assert (result.metric.name, result.other_value) == ("total_cost_provisioned", pytest.approx(4, abs=0.01))
    assert result.value == pytest.approx(2 + 1 / 6, abs=0.02)


def test_a_file_can_name_its_baseline_and_rivals_as_they_are_printed():
    jobs = [{"submit": 0, "run": 1, "cpu": 1, "mem_gb": 1, "prefers": "disk=ssd"}]
    write_trace(from_jobs(jobs, [{"name": "n", "cpu": 4, "mem_gb": 8, "labels": "disk=ssd"}]), Path("jobs"))
    keys = {"policy": "keep.py", "baseline": {"policy": "default"}, "rivals": ["BestFit", "FirstFit+prefs"]}
    Path("study.yaml").write_text(yaml.safe_dump({"name": "study", "defaults": "auto", "trace": "jobs", **keys}))
    experiment = load_experiment("study.yaml")
    assert experiment.axis_values["policy"] == ["default", "keep", "BestFit", "FirstFit+prefs"]
    assert experiment.focus == ("keep",)
