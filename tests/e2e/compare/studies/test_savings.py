"""What a policy saves in a cluster: by size and price, from today's placement, within one window."""

from pathlib import Path

import pandas as pd
import pytest
import yaml
from typer.testing import CliRunner

import ksched
from ksched.cli.app import app
from ksched.errors import InputError
from ksched.experiments.inspection.stored_explanation import StoredExplanation
from ksched.report.charts import workload_figures
from ksched.report.views.node_use import node_use
from ksched.traces.edit import TraceEdits, edit_trace
from tests.e2e.recordings import Recording

pytestmark = pytest.mark.slow

QUIET = {"jobs": 1, "progress": False}
POOL = "cloud.google.com/gke-nodepool"
PRICES = {"small": 1, "large": 10}
NODES = pd.DataFrame(
    {
        "name": ["big", "s0", "s1"],
        "cpu": [32, 4, 4],
        "mem_gb": [32, 32, 32],
        "pool": ["large", "small", "small"],
    }
)
# Each job fills most of a small node, and they overlap for all of their 2,000 s.
JOBS = pd.DataFrame({"submit": [0, 0, 1000], "run": [2000, 2000, 1], "cpu": [3, 3, 0.1], "mem_gb": 1})


class Largest:
    name = "Largest"

    def score(self, cycle, pod, nodes):
        return nodes.allocatable("cpu") / 1000


class Smallest:
    name = "Smallest"

    def score(self, cycle, pod, nodes):
        return 100 - nodes.allocatable("cpu") / 1000


class Mix:
    name = "Mix"

    def __init__(self, large=0.0):
        self.large = large

    def score(self, cycle, pod, nodes):
        return 50 + 40 * self.large * (nodes.allocatable("cpu") > 4000)


SIZES = {"largest": Largest, "smallest": Smallest}


@pytest.fixture(scope="module")
def history(tmp_path_factory):
    """Four old replicas lie on four nodes. A new one runs from hour 2 to 4, and a short job comes each hour."""
    recording = Recording()
    for number in range(3):
        recording.node(f"small-{number}", 4, **{POOL: "small"})
    recording.node("large-0", 16, **{POOL: "large"})
    for number, node in enumerate(["small-0", "small-1", "small-2", "large-0"]):
        recording.pod(f"web-{number}", node, -5, service="web", cpu=0.5)
        recording.pod(f"agent-{number}", node, -5, service="agent", kind="DaemonSet", cpu=0.1)
    recording.pod("web-4", "small-0", 2, 4, service="web", cpu=0.5)
    for hour in range(1, 8):
        recording.pod(f"job-{hour}", "small-1", hour, hour + 0.1, cpu=0.1)
    return recording.trace(tmp_path_factory.mktemp("history"), 8)


def values(result, *metrics):
    return result.summary(metrics).to_dict("index")


def test_nodes_count_by_their_price_and_size():
    result = ksched.evaluate(SIZES, JOBS, nodes=NODES, prices=PRICES, **QUIET)
    metrics = ("nodes_in_use_mean", "cost_in_use", "capacity_in_use", "nodes_in_use_by_pool", "packing_density.cpu")
    largest, smallest = values(result, *metrics).values()
    assert (largest["nodes_in_use_mean"], smallest["nodes_in_use_mean"]) == (1, 2)
    assert (largest["cost_in_use"], smallest["cost_in_use"]) == (10, 2)
    assert (largest["capacity_in_use.cpu"], smallest["capacity_in_use.cpu"]) == (32, 8)
    assert (largest["capacity_in_use.memory"], smallest["capacity_in_use.memory"]) == (32, 64)
    assert (largest["nodes_in_use_by_pool.small"], smallest["nodes_in_use_by_pool.small"]) == (0, 2)
    cores = 6 + 0.1 / 2000
    assert largest["packing_density.cpu"] == pytest.approx(100 * cores / 32)
    assert smallest["packing_density.cpu"] == pytest.approx(100 * cores / 8)
    assert result.answer.column.metric == "total_cost_in_use"


def test_a_price_column_equals_the_key():
    result = ksched.evaluate(SIZES, JOBS, nodes=NODES.assign(price=[10, 1, 1]), **QUIET)
    assert list(result.summary(["cost_in_use"])["cost_in_use"]) == [10, 2]


def test_an_instance_type_may_have_the_price():
    nodes = NODES.assign(instance_type=["c5.8xlarge", "r5.xlarge", "r5.xlarge"])
    result = ksched.evaluate(SIZES, JOBS, nodes=nodes, prices={"c5.8xlarge": 10, "r5.xlarge": 1}, **QUIET)
    assert list(result.summary(["cost_in_use"])["cost_in_use"]) == [10, 2]


def test_there_is_no_winner_if_cores_and_memory_disagree():
    answer = str(ksched.evaluate(SIZES, JOBS, nodes=NODES, **QUIET).answer)
    assert "but there is no winner" in answer.splitlines()[0] and "--price" in answer


@pytest.mark.parametrize("prices", [{"small": 1}, {"small": 1, "lrage": 3}])
def test_a_missing_price_names_its_pool_and_a_misspelt_one(prices):
    with pytest.raises(InputError) as raised:
        ksched.evaluate(SIZES, JOBS, nodes=NODES, prices=prices, **QUIET)
    assert "large" in raised.value.message
    assert ("lrage" in raised.value.hint) == ("lrage" in prices)


def test_running_pods_begin_on_their_recorded_nodes(history):
    def first_nodes(start):
        result = ksched.evaluate({"first": "FirstFit"}, history, replay={"start": start}, **QUIET)
        pods = result.table("pods").query("t_create_us == 0 and not is_daemon")
        return sorted(pods["node"].astype(str))

    assert first_nodes("recorded") == ["large-0", "small-0", "small-1", "small-2"]
    assert len(set(first_nodes("empty"))) == 1


def test_a_pod_that_does_not_fit_its_recorded_node_is_scheduled(tmp_path):
    recording = Recording()
    recording.node("a", 4)
    recording.node("b", 4)
    for number in range(2):
        recording.pod(f"old-{number}", "a", -1, 1, cpu=3)
    result = ksched.evaluate("default", recording.trace(tmp_path, 2), replay={"start": "recorded"}, **QUIET)
    assert sorted(result.table("pods")["node"].astype(str)) == ["a", "b"]
    assert "1 running pod did not fit" in " ".join(result.results.finished[0].facts["warnings"])


def test_a_recorded_start_needs_recorded_nodes():
    with pytest.raises(InputError, match="does not record the nodes"):
        ksched.evaluate("default", JOBS, nodes=NODES, replay={"start": "recorded"}, **QUIET)


def test_an_experiment_says_that_it_places_running_pods_afresh(history):
    result = ksched.evaluate(
        {"default": {}, "most": "MostAllocated"}, history, prices=PRICES, replay={"start": "empty"}, **QUIET
    )
    assert "All pods are placed afresh, even the 4 that were running" in str(result.answer)


def test_compare_answers_from_today_and_after_all_pods_have_moved(history, cli):
    done = cli(
        "compare",
        str(history),
        "--price",
        "small=1,large=10",
        "--policy",
        "FirstFit",
        "--draws",
        "0",
        "-o",
        "out",
        "-j",
        "1",
    )
    assert done.code == 0, done.err
    comparison = ksched.compare(ksched.open_results("out"))
    (finding,) = comparison.answer.findings
    assert (finding.result.other, finding.result.other_value, finding.recorded) == ("default", 13, 13)
    assert finding.result.value == 13 and finding.placed_again < 11
    (workload,) = comparison.workloads
    (figure,) = (one for one in workload_figures(comparison, workload) if one.name == "nodes_in_use")
    assert figure.title == "Hourly cost of the nodes in use over time"
    assert {point["value"] for point in figure.spec["layer"][-2]["data"]["values"]} == {13}


def test_the_picture_groups_nodes_by_pool_and_leaves_daemons_out(history):
    result = ksched.evaluate({"first": "FirstFit", "default": {}}, history, prices=PRICES, defaults="fixed", **QUIET)
    use = node_use(result.comparison, result.comparison.workloads[0], "cpu")
    assert use.groups == {"large": 0, "small": 1}
    cells = use.cells.query("policy == 'first'")
    assert cells.loc[cells["allocated"] > 0, "row"].nunique() == 1


@pytest.mark.parametrize(("edit", "hours", "replicas"), [({"to": "1h"}, 1, 4), ({"from": "3h", "to": "5h"}, 2, 5)])
def test_a_window_cuts_a_service_by_the_times_of_its_pods(history, edit, hours, replicas):
    result = ksched.evaluate("default", history, edit=edit, **QUIET)
    assert result.results.finished[0].t_end_us == hours * 3600 * 10**6
    assert result.table("pods")["pod"].astype(str).str.contains("web").sum() == replicas


def test_a_separate_period_has_only_its_own_replicas(history):
    keys = {"replicates": {"separate_periods": 8}, "replay": {"start": "recorded"}}
    pods = ksched.evaluate("default", history, **keys, **QUIET).table("pods")
    replicas = pods[pods["pod"].astype(str).str.contains("web")].groupby("seed", observed=True).size()
    assert [replicas[seed] for seed in ("1", "4", "7")] == [4, 5, 4]


def test_an_autoscaler_works_on_any_trace_and_an_evicted_job_starts_again(cli):
    # The short job fills a node, so the two long ones land apart. Then one of them can move.
    jobs = pd.DataFrame({"submit": [0, 1, 2, 7200], "run": [9000, 600, 9000, 1], "cpu": [1, 7, 1, 1], "mem_gb": 1})
    nodes = pd.DataFrame({"name": ["a", "b", "c"], "cpu": 8, "mem_gb": 32, "price": 2})
    ksched.traces.write_trace(ksched.traces.from_jobs(jobs, nodes), Path("vms"))
    done = cli("compare", "vms", "--autoscale", "--policy", "MostAllocated", "--draws", "0", "-o", "out", "-j", "1")
    assert done.code == 0, done.err
    results = ksched.open_results("out")
    assert ksched.compare(results).answer.column.metric == "total_cost_provisioned"
    pods = results.table("pods", policy="MostAllocated")
    assert len(pods) == 5
    (replacement,) = pods[pods["incarnation"] == 1].itertuples()
    assert (replacement.t_end_us - replacement.t_scheduled_us) / 1e6 == pytest.approx(9000, abs=1)


def test_an_objective_enforces_a_limit():
    keys = {"nodes": NODES, "prices": PRICES, "metric": "cost_in_use", "baseline": Largest, "isolate": False}
    with ksched.Objective(JOBS, limits={"nodes_in_use_mean": "baseline"}, **keys) as objective:
        assert objective(Largest).value == 10
        assert "the limit on nodes in use (2 against 1; limit: 1)" in objective(Smallest).error
    with pytest.raises(InputError, match="preferences_met needs pods with a preferred"):
        ksched.Objective(JOBS, limits={"preferences_met": 90}, **keys)
    with pytest.raises(InputError, match="expected a number in the metric's unit, or `baseline`"):
        ksched.Objective(JOBS, limits={"nodes_in_use_mean": "few"}, **keys)


@pytest.mark.parametrize(("limits", "best"), [({}, -1), ({"nodes_in_use_mean": 1.5}, 1), ({"nodes_in_use_mean": 0}, 0)])
def test_a_search_chooses_the_best_trial_within_its_limits(tmp_path, limits, best):
    pytest.importorskip("optuna", reason="needs the extra tune")
    ksched.traces.write_trace(ksched.traces.from_jobs(JOBS, NODES), tmp_path / "trace")
    mix = {"score": {f"{__name__}:Mix": 1}, "args": {"Mix": {"large": "${large}"}}}
    tune = {"arguments": {"large": [1, -1]}, "goal": "cost_in_use", "train": {"seed": [2]}, "trials": 4}
    experiment = {
        "name": "limited",
        "baseline": {"policy": "default"},
        "axes": {"policy": {"default": {}, "mix": mix}, "seed": [1]},
        "trace": {"path": "trace"},
        "prices": PRICES,
        "tune": tune | {"limits": limits},
    }
    (tmp_path / "tune.yaml").write_text(yaml.safe_dump(experiment))
    if best:
        assert ksched.tune(tmp_path / "tune.yaml", tmp_path / "out", jobs=1).best == ({"large": best},)
    else:
        with pytest.raises(InputError, match="4 of 4 trials were rejected"):
            ksched.tune(tmp_path / "tune.yaml", tmp_path / "out", jobs=1)


@pytest.mark.parametrize("replicates", [{"windows": 3}, {"separate_periods": 2}])
def test_the_value_of_pods_placed_again_is_that_of_an_empty_start(replicates):
    recording = Path(__file__).parents[4] / "experiments/pools/recording.jsonl.gz"
    history = edit_trace(ksched.load_trace("recording", data=recording), TraceEdits(to="40s"))
    policies = {"default": {}, "packed": "MostAllocated"}
    keys = {"replicates": replicates, "primary": ["nodes_in_use_mean"], **QUIET}
    recorded = ksched.evaluate(policies, history, replay={"start": "recorded"}, placed_again=True, **keys)
    empty = ksched.evaluate(policies, history, replay={"start": "empty"}, **keys)
    assert recorded.answer.findings[0].placed_again == pytest.approx(empty.answer.findings[0].result.value)


@pytest.mark.parametrize("keys", [{"defaults": "auto", "rivals": []}, {"placed_again": True}])
@pytest.mark.usefixtures("one_seed")
def test_a_baseline_alone_has_no_pods_to_place_again(history, keys):
    result = ksched.evaluate({"default": {}}, history, replay={"start": "recorded"}, **keys, **QUIET)
    assert result.summary(["nodes_in_use_mean"]).index.tolist() == ["default"]
    assert not result.answer.findings


def test_the_saving_of_an_added_autoscaler_is_no_mismatch_with_the_record(history):
    policies = {"default": {}, "MostAllocated": "MostAllocated"}
    keys = {"prices": PRICES, "replay": {"start": "recorded"}, "focus": ["MostAllocated"], **QUIET}
    answer = ksched.evaluate(policies, history, autoscaling={"recorded": True}, **keys).answer
    (finding,) = answer.findings
    assert finding.result.other_value < 0.9 * finding.recorded
    assert "The real cluster, without an autoscaler, had 13" in str(answer)
    assert not answer.assumptions.mismatches and not answer.assumptions.unscaled_s


@pytest.mark.parametrize("kind", ["in_use", "provisioned"])
def test_the_pools_of_an_autoscaler_are_its_groups_even_if_one_stays_empty(kind):
    result = ksched.evaluate(SIZES, JOBS, nodes=NODES, prices=PRICES, autoscaling={"recorded": True}, **QUIET)
    by_pool = result.summary([f"nodes_{kind}_by_pool"])
    assert sorted(by_pool) == [f"nodes_{kind}_by_pool.large", f"nodes_{kind}_by_pool.small"]
    assert by_pool.notna().all(axis=None)


def test_an_autoscaler_that_had_no_time_to_remove_a_node_is_named():
    jobs = JOBS.assign(submit=[0, 0, 300], run=[400, 400, 1])
    answer = ksched.evaluate(SIZES, jobs, nodes=NODES, prices=PRICES, autoscaling={"recorded": True}, **QUIET).answer
    assert "The autoscaler removed no node in the 6.67 min that were replayed" in str(answer)


def test_a_policy_that_is_the_baseline_gets_a_warning(history, cli):
    done = cli("compare", str(history), "--policy", "default", "--dry-run")
    assert done.code == 0 and "default is the baseline" in done.out + done.err


def test_explain_simulates_a_run_with_prices_again(history, tmp_path):
    keys = {"prices": PRICES, "replay": {"start": "recorded"}, "output": tmp_path / "out", **QUIET}
    (run,) = ksched.evaluate({"packed": "MostAllocated"}, history, **keys).results.finished
    decision = run.table("decisions").iloc[-1]
    explained = ksched.explain_run(next((tmp_path / "out" / "runs").iterdir()), decision["pod"])
    assert not isinstance(explained, StoredExplanation)
    assert explained.decision.node == decision["node"]


def test_a_price_table_is_relative_to_its_experiment_and_a_change_gives_new_runs(tmp_path):
    ksched.traces.write_trace(ksched.traces.from_jobs(JOBS, NODES), tmp_path / "trace")
    file = tmp_path / "experiment.yaml"
    file.write_text("name: priced\ntrace: {path: trace}\nprices: prices.csv\n")
    for price in (10, 20):
        (tmp_path / "prices.csv").write_text(f"name,price\nsmall,1\nlarge,{price}\n")
        assert CliRunner().invoke(app, ["run", str(file), "-j", "1", "-o", str(tmp_path / "out")]).exit_code == 0
        assert ksched.open_results(tmp_path / "out").table("nodes")["price"].tolist() == [price, 1, 1]


def test_a_search_over_replays_prices_its_answer():
    nodes = [{"name": "n", "cpu": 4, "mem_gb": 8, "count": 4, "price": 0.5}]
    found = ksched.capacity(["default"], JOBS, nodes=nodes, target="job_wait_p95<=10s", around=0, seed=1, **QUIET)
    assert (found.cost_now, found.answers["default"].cost) == (2, 1)
