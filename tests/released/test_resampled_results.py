"""A result over draws resampled from a recorded trace opens whole. Its verdicts are not part of the promise."""

import json
import shutil

import pandas as pd
import pytest
import yaml

import ksched
from ksched.experiments.inspection.reopen import find_run
from ksched.experiments.inspection.stored_explanation import StoredExplanation
from ksched.report.analysis.reasons import Reason
from ksched.traces.edit import TraceEdits, edit_trace
from tests.released.archives import unpacked
from tests.released.test_inspection import command
from tests.released.test_stored_files import OF_STATE, OF_TOTALS, as_named_now

RESAMPLED = "0.5.0/resampled"
BOOTSTRAPPED = "0.6.0/resampled"
PERIODS = "0.7.0/periods"
PLACEMENT = "0.8.0/placement"
SAVINGS = "0.9.0/savings"
CELLS = "0.9.0/cells"
NODE_POOLS = "0.10.0/node_pools"
USAGE = "0.11.0/usage"
TRAFFIC = "0.12.0/traffic"
RIGHT_SIZING = "0.12.0/right_sizing"
DECISION_TIME = "0.13.0/decision_time"
SERVICES = "0.13.0/services"
KARPENTER = "0.13.0/node_pools"
COLUMNS = "0.14.0/columns"
SPEEDS = "0.14.0/speeds"
MATRIX = "0.14.0/matrix"
SIGNALS = "0.14.0/signals"
WORKFLOW = "0.15.0/workflow"
GRID = "0.15.0/grid"
TABLES = "0.15.0/tables"
OWN_CLUSTER = "0.16.0/own_cluster"
TESTBED = "0.16.0/testbed"
BACKLOG = "0.17.0/backlog"
GANGS = "0.17.0/gangs"
POWER_MODEL = "0.17.0/power_model"
SPEED_SIGNAL = "0.17.0/speed_signal"
CRASH = "0.18.0/crash"
TRACE_HASHES = {
    "columns": "d7fd0e837de50fa64967ce2bd7f29d401cde4603ad657e9f0e4902a39fab5c22",
    "speeds": "a3e30168836dedf6e68eaef073ad55399e536d3cc35be8ddb2118c898823df6c",
    "matrix": "784ee60740f874c50653acf1aec5d81fade437afa302841eeecd639580653a63",
    "signals": "82e9efc8a967040d517f943f69a033506a7630e180f258b3729e4ec4394682dd",
}

pytestmark = pytest.mark.slow


def assert_same_values(both, corrected=OF_TOTALS):
    """The measures of the cluster's state and the ``corrected`` ones now cover another time. The rest are the same."""
    # A corrected result: a pool of which a run bought nothing had no value there, and so no weight in the mean.
    is_pool = both["metric"].str.endswith("_by_pool") & both["value_now"].eq(0)
    both = both.assign(value_then=both["value_then"].mask(is_pool, both["value_then"].fillna(0)))
    is_average = both["metric"].isin([*OF_STATE, *corrected])
    assert both["value_now"][~is_average].tolist() == pytest.approx(
        both["value_then"][~is_average].tolist(), nan_ok=True
    )
    averages = both[is_average]
    assert averages["value_now"].isna().equals(averages["value_then"].isna())


@pytest.fixture
def folder(request):
    version, sample = request.param.split("/")
    return unpacked(version) / sample


def samples(*names):
    return pytest.mark.parametrize("folder", names, indirect=True)


def run_of(folder, policy, draw):
    return find_run(folder / "results", axes={"policy": policy, "seed": str(draw)})


def assert_same_figures(folder, results, corrected=OF_TOTALS):
    keys = ["run_id", "seed", "metric", "part"]
    then = as_named_now(pd.read_csv(folder / "per_run.csv", dtype=dict.fromkeys(keys, "str")))
    now = pd.read_csv(next((results / "report").rglob("per_run.csv")), dtype=dict.fromkeys(keys, "str"))
    both = then.merge(now, on=keys, how="left", suffixes=("_then", "_now"))
    if folder.name == "traffic":  # a corrected result: its time averages covered only the start-up of its services
        both = both[~both["metric"].str.contains("_in_use|packing_density|^services_")]
    assert_same_values(both, corrected)


def last_placement(run):
    return [row for row in run.rows("decisions") if row["node"]][-1]


def assert_inspected(run, baseline, *, is_reproduced=True):
    decision = last_placement(run)
    explained = ksched.explain_run(run.folder, decision["pod"], run_code=True)
    assert isinstance(explained, StoredExplanation) != is_reproduced
    assert explained.decision.node == decision["node"]
    lived = json.loads(command("life", run.folder, "--pod", decision["pod"], "-o", "json"))
    assert decision["t_us"] in {event["t_us"] for event in lived["events"]}
    assert ksched.diff(baseline.folder, run.folder).differing > 0


@samples(RESAMPLED)
def test_the_report_has_every_run_with_the_figures_it_had_and_no_verdict(folder, tmp_path):
    results = shutil.copytree(folder / "results", tmp_path / "results")
    text = " ".join(command("report", results).split())
    assert "shortest-first" in text and Reason.FEW_BLOCKS in text
    assert "intervals come from" not in text
    verdicts = pd.read_csv(results / "report" / "tables" / "comparison.csv")["verdict"]
    assert set(verdicts) == {"untested", "equal"}
    assert "<svg" in (results / "report" / "index.html").read_text("utf-8")
    assert_same_figures(folder, results)
    assert ksched.results(results)["status"].tolist() == ["done"] * 18


@samples(
    BOOTSTRAPPED, PERIODS, PLACEMENT, SAVINGS, CELLS, NODE_POOLS, USAGE, TRAFFIC, RIGHT_SIZING, SERVICES, KARPENTER
)
def test_the_report_of_later_replicates_has_the_figures_it_had(folder, tmp_path):
    results = shutil.copytree(folder / "results", tmp_path / "results")
    command("report", results, "--no-figures")
    # The totals of these samples are unchanged, except that a bill now ends with its history.
    bill = ("cost", "cost_per_finished_pod", "node_hours")
    assert_same_figures(folder, results, corrected=bill if folder.name == "node_pools" else ())


@samples(RESAMPLED)
def test_each_draw_keeps_its_workload(folder):
    trace = ksched.load_trace(folder / "trace")
    drawn = {edit_trace(trace, TraceEdits(draw=draw)).content_hash for draw in range(1, 9)}
    runs = [json.loads(path.read_text()) for path in folder.glob("results/runs/*/run.json")]
    assert {run["trace"]["content_hash"] for run in runs} == drawn | {trace.content_hash}


@samples(RESAMPLED, BOOTSTRAPPED)
def test_explain_life_and_diff_simulate_a_draw_again(folder):
    """The runs have no table of decisions, so the answers need the same workload as then."""
    run = run_of(folder, "shortest-first", 3)
    pod = max(run.rows("pods"), key=lambda row: row["t_scheduled_us"] - row["t_create_us"])
    assert pod["t_scheduled_us"] > pod["t_create_us"]
    explained = json.loads(command("explain", run.folder, "--pod", pod["pod"], "-o", "json"))
    assert explained["node"] == pod["node"]
    lived = json.loads(command("life", run.folder, "--pod", pod["pod"], "-o", "json"))
    assert {pod["t_create_us"], pod["t_scheduled_us"]} <= {event["t_us"] for event in lived["events"]}
    assert ksched.diff(run_of(folder, "default", 3).folder, run.folder).differing > 0


@samples(SAVINGS, CELLS)
def test_explain_simulates_a_run_with_prices_again(folder):
    run = run_of(folder, "packed", 2)
    decision = run.rows("decisions")[-1]
    explained = ksched.explain_run(run.folder, decision["pod"])
    assert not isinstance(explained, StoredExplanation)
    assert explained.decision.node == decision["node"]


@samples(NODE_POOLS)
def test_explain_life_and_diff_answer_for_a_run_under_earlier_rules_of_karpenter(folder):
    run = run_of(folder, "balanced", 0)
    assert last_placement(run)["node"] not in ksched.load_trace(folder / "trace").nodes["name"].to_pylist()
    assert_inspected(run, run_of(folder, "today", 0), is_reproduced=False)


@samples(NODE_POOLS)
def test_a_stored_trace_is_replayed_under_its_node_pool(folder):
    """The pool removes only empty nodes, so both stay at 0.4 an hour. A guessed pool would consolidate them."""
    keys = {"prices": str(folder / "prices.csv"), "autoscaling": {"recorded": True}, "replay": {"start": "recorded"}}
    result = ksched.evaluate({"today": {}}, folder / "trace", defaults="fixed", jobs=1, **keys)
    assert result.summary(["cost_provisioned"])["cost_provisioned"].tolist() == pytest.approx([0.8])


@samples(USAGE)
def test_a_stored_trace_keeps_its_usage(folder):
    trace = ksched.load_trace(folder / "trace")
    assert len(trace.table("usage")) == 200
    assert trace.content_hash == "6a427b660879991de37bb020649ccd9858381b69432fce3784eca229f49fc6e6"


@samples(USAGE)
def test_explain_life_and_diff_simulate_an_overloaded_run_again(folder):
    run = run_of(folder, "sized", 1)
    assert len(run.rows("memory_kills")) == 9
    assert_inspected(run, run_of(folder, "default", 1))


@samples(TRAFFIC)
def test_explain_life_and_diff_simulate_a_run_with_calls_again(folder):
    assert_inspected(run_of(folder, "near", 1), run_of(folder, "default", 1))


@samples(TRAFFIC)
def test_stored_traffic_is_drawn_between_its_zones(folder, tmp_path):
    results = shutil.copytree(folder / "results", tmp_path / "results")
    command("report", results)
    assert "west → east" in (results / "report" / "index.html").read_text("utf-8")


@samples(RIGHT_SIZING)
def test_explain_life_and_diff_simulate_a_rollout_of_requests_again(folder):
    content_hash = ksched.load_trace(folder / "trace").content_hash
    assert content_hash == "0c69e00bcbb0a33f4866cf044f92c6fd29a9c37cdf5b204d6c30146fb65a2b9d"
    assert_inspected(run_of(folder, "KRR", 1), run_of(folder, "packed", 1))


def requests_in(patches):
    requests = {}
    for path in patches.glob("*.yaml"):
        patch = yaml.safe_load(path.read_text("utf-8"))
        for container in patch["spec"]["template"]["spec"]["containers"]:
            requests[patch["metadata"]["name"], container["name"]] = container["resources"]["requests"]
    return requests


@samples(RIGHT_SIZING)
def test_the_patches_are_written_again_without_the_trace(folder, tmp_path):
    """KRR asks for the 95th percentile of CPU, and 15% more memory than the peaks of 200 and 1,000 MiB."""
    results = shutil.copytree(folder / "results", tmp_path / "results")
    assert len(list(results.glob("runs/*"))) > len(ksched.open_results(results).finished), "the patches were replayed"
    text = " ".join(command("report", results, "--no-figures").split())
    assert "shop/queue" in text and "0.12 may be unsafe" in text
    assert requests_in(results / "report/requests/KRR/patches") == {
        ("web", "app"): {"cpu": "200m", "memory": "230Mi"},
        ("web", "proxy"): {"cpu": "200m", "memory": "230Mi"},
        ("db", "app"): {"cpu": "500m", "memory": "1150Mi"},
    }
    assert requests_in(results / "report/requests/KRR/undo")["web", "proxy"] == {"cpu": "500m", "memory": "500Mi"}


@samples(DECISION_TIME, CRASH)
def test_request_counts_that_were_not_stored_are_replayed(folder):
    keys = ["run_id", "metric", "part"]
    then = pd.read_csv(folder / "per_run.csv", dtype=dict.fromkeys(keys, "str")).fillna({"part": ""})
    now = ksched.compare(ksched.open_results(folder / "results", run_code=True)).per_run
    both = then.merge(now, on=keys, how="left", suffixes=("_then", "_now"))
    assert both.query("metric == 'api_requests'")["value_now"].count() == 2
    assert_same_values(both)


@samples(SERVICES)
def test_explain_life_and_diff_simulate_a_drawn_order_again(folder):
    assert_inspected(run_of(folder, "near", 1), run_of(folder, "default", 1))


@samples(KARPENTER)
def test_explain_life_and_diff_simulate_a_consolidation_again(folder):
    assert_inspected(run_of(folder, "eager", 1), run_of(folder, "current", 1))


@samples(
    *(COLUMNS, SPEEDS, MATRIX, SIGNALS, WORKFLOW, GRID, TABLES, OWN_CLUSTER, TESTBED),
    *(BACKLOG, GANGS, POWER_MODEL, SPEED_SIGNAL),
)
def test_the_report_needs_only_the_stored_tables(folder, tmp_path):
    results = shutil.copytree(folder / "results", tmp_path / "results")
    command("report", results, "--no-figures")
    assert_same_figures(folder, results)


@samples(COLUMNS, SPEEDS, MATRIX, SIGNALS)
def test_a_stored_trace_keeps_its_own_columns_speeds_and_signals(folder):
    assert ksched.load_trace(folder / "trace").content_hash == TRACE_HASHES[folder.name]


@pytest.mark.parametrize(
    ("folder", "policy"),
    [(COLUMNS, "private"), (SPEEDS, "min-min"), (MATRIX, "mct"), (SIGNALS, "cleanest")],
    indirect=["folder"],
)
def test_explain_life_and_diff_simulate_unequal_nodes_again(folder, policy):
    assert_inspected(run_of(folder, policy, 1), run_of(folder, "default", 1))


@samples(COLUMNS)
def test_stored_results_keep_own_columns(folder):
    results = ksched.open_results(folder / "results")
    for table, key, columns in [("jobs", "job", ["data", "weight"]), ("nodes", "node", ["owner", "trust"])]:
        given = pd.read_csv(folder / f"{table}.csv", index_col=0)
        stored = results.table(table, policy="private").set_index(key).loc[given.index]
        for column in columns:
            assert stored[column].tolist() == pytest.approx(given[column].tolist(), nan_ok=True)
    pods = results.table("pods", policy="private")
    assert pods["node"][pods["data"] == "private"].tolist() == ["ours"] * 3


def stored_run_times(folder):
    """Return the job, node and seconds of each pod of all runs."""
    pods = ksched.open_results(folder / "results").table("pods")
    seconds = (pods["t_end_us"] - pods["t_scheduled_us"]) / 1e6
    assert len(pods) == 8
    return zip(pods["workload"], pods["node"], seconds, strict=True)


@samples(SPEEDS)
def test_stored_run_times_are_lengths_over_mips(folder):
    lengths = pd.read_csv(folder / "jobs.csv", index_col="job")["length"]
    mips = pd.read_csv(folder / "nodes.csv", index_col="name")["mips"]
    for job, node, seconds in stored_run_times(folder):
        assert seconds == pytest.approx(lengths[job] / mips[node])


@samples(MATRIX)
def test_stored_run_times_are_those_of_the_matrix(folder):
    matrix = pd.read_csv(folder / "run_times.csv", index_col="job")
    for job, node, seconds in stored_run_times(folder):
        assert seconds == pytest.approx(matrix.loc[job, node])


@samples(SIGNALS)
def test_stored_signals_give_the_emissions_of_the_jobs(folder):
    """Each job adds a quarter of 400 W at a PUE of 1.2 for an hour, at a mean of 100, 150 or 200 g per kWh."""
    per_run = ksched.compare(ksched.open_results(folder / "results")).per_run
    values = per_run.query("policy == 'cleanest'").set_index("metric")["value"]
    assert values["job_energy"] == pytest.approx(3 * 0.12)
    assert values["job_carbon"] == pytest.approx(0.12 * (100 + 150 + 200) / 1000)


@samples(WORKFLOW)
def test_a_stored_workflow_keeps_its_edges_and_is_simulated_again(folder):
    """The sizes of ``edges.csv`` take these times at 10 MB/s."""
    last = ksched.load_trace(folder / "trace").workloads.to_pylist()[-1]
    assert (last["deps"], last["transfer_us"]) == ([1, 2, 3], [4_000_000, 2_000_000, 12_000_000])
    assert_inspected(run_of(folder, "heft", 1), run_of(folder, "default", 1))


@pytest.mark.parametrize(("folder", "cell"), [(GRID, {"load": "2"}), (TABLES, {"jobs": "12"})], indirect=["folder"])
def test_explain_life_and_diff_simulate_a_cell_of_a_grid_again(folder, cell):
    runs = [find_run(folder / "results", axes={"policy": policy, **cell}) for policy in ("shortest-first", "default")]
    assert_inspected(*runs)


@pytest.mark.parametrize(("folder", "policy"), [(OWN_CLUSTER, "cleanest"), (TESTBED, "packed")], indirect=["folder"])
def test_explain_life_and_diff_simulate_a_workload_on_own_nodes_again(folder, policy):
    run = run_of(folder, policy, 1)
    own_nodes = pd.read_csv(folder / "nodes.csv")["name"]
    assert {row["node"] for row in run.rows("nodes")} == set(own_nodes)
    assert_inspected(run, run_of(folder, "default", 1))


@pytest.mark.parametrize(
    ("folder", "policy", "baseline"),
    [
        (BACKLOG, "best-fit", "default"),
        (GANGS, "backfill", "fcfs"),
        (POWER_MODEL, "power-aware", "default"),
        (SPEED_SIGNAL, "default", "best-fit"),
    ],
    indirect=["folder"],
)
def test_explain_life_and_diff_simulate_backlogs_gangs_power_and_stalls_again(folder, policy, baseline):
    assert_inspected(run_of(folder, policy, 1), run_of(folder, baseline, 1))


def stored_jobs(folder, policy):
    return ksched.open_results(folder / "results").table("jobs", policy=policy).set_index("job")


@samples(BACKLOG)
def test_an_attempt_that_was_only_counted_is_explained(folder):
    """Three jobs run at once. The last arrives at 160 s, and fails again at each of five ends from 200 s on."""
    run = run_of(folder, "default", 1)
    pod = last_placement(run)["pod"]
    assert [row["count"] for row in run.rows("decisions") if row["pod"] == pod] == [6, 1]
    decision = ksched.explain_run(run.folder, pod, attempt=6).decision
    assert not decision.node
    assert decision.time_ns == 420 * 10**9


@samples(BACKLOG)
def test_a_rejected_job_is_stored_with_its_reason_and_without_pods(folder):
    job = stored_jobs(folder, "default").loc["too-large"]
    assert job["state"] == "never_started"
    assert job["reason"].startswith("Rejected")
    assert len(run_of(folder, "default", 1).rows("pods")) == 9


@samples(GANGS)
def test_stored_gangs_wait_as_their_job_policy_decided(folder):
    """The gang ``wide`` needs all nodes from 100 to 150 s. Only backfilling lets ``short`` pass it."""
    assert stored_jobs(folder, "fcfs")["wait_s"].to_dict() == {"first": 0, "wide": 99, "short": 148}
    assert stored_jobs(folder, "backfill")["wait_s"].to_dict() == {"first": 0, "wide": 99, "short": 0}


@samples(POWER_MODEL)
def test_stored_watts_give_the_energy_without_their_model(folder, tmp_path):
    """For an hour, both nodes draw 300 W, or only one of them."""
    results = shutil.copytree(folder / "results", tmp_path / "results")
    per_run = ksched.compare(ksched.open_results(results, run_code=False)).per_run
    energy = per_run.query("metric == 'energy'").set_index("policy")["value"]
    assert energy.to_dict() == pytest.approx({"default": 0.6, "power-aware": 0.3})


@samples(SPEED_SIGNAL)
def test_a_stored_job_follows_the_speed_of_its_node(folder):
    """On the large node, it does 100 s of its work, stalls for 100 s, and does the other 50 s at half speed."""
    assert stored_jobs(folder, "default").loc["a", "jct_s"] == 300
    assert stored_jobs(folder, "best-fit").loc["a", "jct_s"] == 150


@samples(CRASH)
def test_decisions_that_were_not_stored_are_replayed_and_explained(folder):
    run = run_of(folder, "packs", 1)
    assert not (run.folder / "decisions.parquet").exists()
    pod = max(run.rows("pods"), key=lambda row: row["t_scheduled_us"] or 0)
    explained = ksched.explain_run(run.folder, pod["pod"], run_code=True)
    assert not isinstance(explained, StoredExplanation)
    assert explained.decision.node == pod["node"]


@samples(CRASH)
def test_results_without_decisions_and_inputs_answer_from_their_pods(folder, tmp_path):
    results = shutil.copytree(folder / "results", tmp_path / "results")
    run = run_of(tmp_path, "packs", 1)
    pod = run.rows("pods")[-1]
    assert json.loads(command("explain", run.folder, "--pod", pod["pod"], "-o", "json"))["node"] == pod["node"]
    assert pod["node"] in command("life", run.folder, "--pod", pod["pod"])
    assert "stored tables" in command("diff", results, "--a", "policy=default", "--b", "policy=packs")
    assert "packs" in command("report", results, "--no-figures")
