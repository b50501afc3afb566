"""The text of patches, and the replays that decide which are offered."""

import json

import pytest
import yaml

import ksched
from ksched.common.result_directory.layout import FOLLOW_UPS
from ksched.features.right_sizing.report import patch_text, section, undo_text
from ksched.features.right_sizing.review import review
from ksched.features.right_sizing.stored_advice import Advice
from ksched.features.right_sizing.withholding import Trial, withhold_below_peak, withhold_overloads
from ksched.report.analysis.measures import Measures, PolicyRecord, Reading
from ksched.report.answer.service_sentences import next_steps
from ksched.report.data.opening import further_runs
from tests.unit.features.right_sizing.histories import MIB, History, container
from tests.unit.report.invented import table

ROW = {"namespace": "shop", "kind": "Deployment", "name": "web", "container": "app", "is_sidecar": False}
ROW |= {"given_cpu_milli": 500, "advised_cpu_milli": 200, "given_memory_b": 0, "advised_memory_b": 64 * MIB}


def pod_of(text):
    return yaml.safe_load(text)["spec"]["template"]["spec"]


def test_one_patch_has_all_changed_containers_and_only_their_changed_requests():
    same = {"advised_cpu_milli": 500}
    rows = [ROW, ROW | same | {"container": "proxy", "is_sidecar": True}]
    rows.append(ROW | same | {"container": "idle", "advised_memory_b": 0})
    assert pod_of(patch_text(Advice("web", rows), "")) == {
        "containers": [{"name": "app", "resources": {"requests": {"cpu": "200m", "memory": "64Mi"}}}],
        "initContainers": [{"name": "proxy", "resources": {"requests": {"memory": "64Mi"}}}],
    }


def test_a_cron_job_is_patched_in_its_job_template():
    patch = yaml.safe_load(patch_text(Advice("web", [ROW | {"kind": "CronJob"}]), ""))
    assert patch["apiVersion"] == "batch/v1"
    assert patch["spec"]["jobTemplate"]["spec"]["template"]["spec"]["containers"][0]["name"] == "app"


@pytest.mark.parametrize(
    ("written", "restored"),
    [
        (None, {"cpu": "500m", "memory": None}),
        (json.dumps({"memory": "0"}), {"cpu": None, "memory": "0"}),  # a LimitRange had added the CPU
        ("{}", None),
    ],
)
def test_undoing_restores_the_template_and_deletes_what_it_lacked(written, restored):
    undo = undo_text(Advice("web", [ROW | {"written_requests": written}]))
    assert pod_of(undo) == {"containers": [{"name": "app", "resources": {"requests": restored}}]}


class Cuts:
    """The bursty service then fits beside the hog, which starves it. The calm one fits beside today's bursty one."""

    name = "Cuts"

    def set_requests(self, pod):
        return {"cpu": {3000: 100, 6000: 1500}.get(pod.request("cpu"))}


class CutsAndAvoids(Cuts):
    name = "CutsAndAvoids"

    def filter(self, cycle, pod, nodes):
        return nodes.free("cpu") > 1000


class AbovePeak:
    name = "AbovePeak"

    def set_requests(self, pod):
        return {"memory": 1.15 * pod.usage_by_pod("memory", "app").value.max()}


def compare(policy, **keys):
    history = History().pod("Deployment/hog", container(cpu=7000), cpu=7000)
    history.pod("Deployment/bursty", container(cpu=3000), node="b", cpu=[100, 100, 3000])
    history.pod("Deployment/calm", container(cpu=6000), node="c")
    return compare_on(history, policy, **keys)


def compare_on(history, policy, **keys):
    keys |= {"defaults": "auto", "baseline": "FirstFit", "rivals": [], "seed": 1, "jobs": 1, "progress": False}
    results = ksched.evaluate({"new": policy}, history.trace(), right_sizing={"after": "2h"}, **keys).results
    comparison = ksched.compare(results)
    files = section(comparison, comparison.workloads[0]).files
    files = {name.removeprefix("requests/new/"): text for name, text in files.items()}
    return results, comparison.answer.findings[0].patches, files


@pytest.mark.slow
@pytest.mark.parametrize("policy", [Cuts, CutsAndAvoids])
def test_an_excess_of_the_cluster_withholds_only_its_cause(policy):
    _, patches, _ = compare(policy, risk_limits={"unserved_cpu_worst": 100})
    assert (patches.offered, list(patches.held_back)) == (1, ["shop/bursty"])
    assert {column.metric: value for column, value in patches.rows}.get("unserved_cpu", 0) == 0


def table_of(name, **requests):
    rows = [{"namespace": "shop", "kind": "Deployment", "name": name, "container": "app", **requests}]
    return {"requests": ["RequestTable"], "args": {"RequestTable": {"rows": rows}}}


def requests_in(files, name):
    (text,) = (text for path, text in files.items() if path.startswith("patches/0") and name in path)
    return pod_of(text)["containers"][0]["resources"]["requests"]


@pytest.mark.slow
@pytest.mark.parametrize("sample", [0, 36])
def test_a_peak_at_any_time_withholds_only_the_cut_of_cpu(sample):
    usage = [100] * 48
    usage[sample : sample + 6] = [3000] * 6
    history = History().pod("Deployment/hog", container(cpu=7000), cpu=7000)
    history.pod("Deployment/bursty", container(cpu=3000), node="b", cpu=usage)
    _, patches, files = compare_on(history, table_of("bursty", cpu=100, memory=200 * MIB))
    assert requests_in(files, "bursty") == {"memory": "200Mi"}
    assert patches.held_back["shop/bursty"].startswith("in part")


@pytest.mark.slow
def test_a_cut_that_starves_a_neighbour_in_the_first_half_is_withheld():
    history = History().pod("Deployment/greedy", container(cpu=3000), cpu=[7500] * 20 + [100] * 28)
    history.pod("Deployment/mover", container(cpu=6000), node="b", cpu=4000)
    _, patches, _ = compare_on(history, table_of("mover", cpu=4000))
    assert not patches.offered and "neighbour" in patches.held_back["shop/mover"]


@pytest.mark.slow
def test_an_early_peak_counts_even_if_no_replay_overloads_a_node():
    history = History().pod("Deployment/bursty", container(cpu=3000), cpu=[3000] * 2 + [100] * 46)
    _, patches, _ = compare_on(history, table_of("bursty", cpu=100))
    assert not patches.offered and f"{2 * 2900 / (2 * 3000 + 22 * 100):.0%}" in patches.held_back["shop/bursty"]


def test_a_memory_kill_within_the_allowance_withholds_the_cut():
    advice = Advice("web", [ROW | {"given_memory_b": 900 * MIB, "admissible_alone": "cpu and memory"}])
    readings = ({"risk_limits.kills_worst": Reading(kills, allowance=7)} for kills in ({"": 1, "web": 1}, {"": 0}))
    own, baseline = (PolicyRecord({"1": Measures(readings=one)}) for one in readings)
    assert withhold_overloads([advice], Trial("in a test", [], [], own, baseline, table()))
    assert advice.is_cleared and advice.lowered == {"cpu"}


@pytest.mark.parametrize(("admissible", "is_cleared"), [("memory", True), ("cpu", False)])
def test_the_last_round_keeps_cuts_above_the_peak_if_they_are_admissible_alone(admissible, is_cleared):
    row = ROW | {"given_memory_b": 900 * MIB, "peak_cpu_milli": 201, "peak_memory_b": 64 * MIB}
    advice = Advice("web", [row | {"admissible_alone": admissible}])
    withhold_below_peak([advice])
    assert advice.is_cleared == is_cleared
    assert advice.lowered == {"memory"} or not is_cleared


@pytest.mark.slow
@pytest.mark.parametrize(
    ("policy", "when", "rounds"), [(Cuts, "on unseen", 1), (CutsAndAvoids, "under the patches", 2)]
)
def test_a_harmed_service_is_held_back_and_the_saving_is_that_of_the_other_patches(policy, when, rounds):
    results, patches, files = compare(policy, risk_limits={"unserved_cpu": 100, "unserved_cpu_worst": 5})
    assert patches.held_back["shop/bursty"].startswith(when)
    assert len(further_runs(results, FOLLOW_UPS)) == 2 * rounds + 1  # both halves, and the baseline on the first
    written = {"patches/001-calm.yaml", "patches/check/002-bursty.yaml", "undo/001-calm.yaml", "undo/002-bursty.yaml"}
    assert files.keys() == written | {"requests.csv"}
    assert pod_of(files["patches/001-calm.yaml"])["containers"][0]["resources"] == {"requests": {"cpu": "1500m"}}
    assert "bursty,app,1,3000m,3000m," in files["requests.csv"]

    (patched,) = review(results, [run for run in results.finished if run.axes["policy"] == "new"]).replays
    pods = patched.table("pods").query("t_create_us > 0")
    assert pods[["cpu_milli", "node"]].to_numpy().tolist() == [[1500, "b"]]
    assert (patches.offered, patches.value) == pytest.approx((1, 2), abs=0.01)


@pytest.mark.slow
@pytest.mark.parametrize(("earlier", "today", "nodes"), [(5000, 200, 1), (5000, 0, 1), (200, 5000, 3)])
def test_the_saving_is_counted_from_todays_requests(earlier, today, nodes):
    history = History(6)
    for node in "abc":
        history.pod("Deployment/web", container(cpu=earlier), node=node, end=4)
        history.pod("Deployment/web", container(cpu=today), node=node, begin=4)
    results, patches, _ = compare_on(history, "KRR")
    assert (patches.value, patches.today) == pytest.approx((1, nodes), abs=0.05)
    step = next(next_steps(ksched.compare(results).answer.findings[0]))
    assert ("save nothing" in step) == (nodes == 1)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("kind", "memory", "when", "listed"),
    [
        ("StatefulSet", 30_000, "on unseen", "31000Mi"),
        ("Deployment", [20_000] * 40 + [30_000] * 8, "in a rehearsal", "34500Mi"),
    ],
)
def test_a_request_that_fits_no_node_costs_only_its_own_patch(kind, memory, when, listed):
    history = History().replicas().pod(f"{kind}/db", container(cpu=100, memory=31_000), node="b", memory=memory)
    _, patches, files = compare_on(history, AbovePeak)
    assert "shop/db" in patches.held_back
    assert when in files["requests.csv"]
    assert [name for name in files if name.startswith("patches/0")] == ["patches/001-web.yaml"]
    assert f"db,app,1,100m,100m,31000Mi,{listed}," in files["requests.csv"]


@pytest.mark.slow
@pytest.mark.parametrize(("kind", "reason"), [("DaemonSet", "stopped at 0 of 3 pods"), ("CronJob", "find no node")])
def test_a_workload_without_an_outage_is_held_back_if_its_new_pods_stay_pending(kind, reason):
    history = History().replicas()
    lives = [{"node": node} for node in "abc"]
    if kind == "CronJob":
        lives = [{"begin": hour, "end": hour + 0.5} for hour in (0, 3)]
    for life in lives:
        history.pod(f"{kind}/large", container(memory=29_000), memory=29_000, **life)
    results, patches, _ = compare_on(history, AbovePeak)
    worst = ksched.compare(results).answer.findings[0].harms[0]
    assert (worst.service, worst.metric, worst.value, worst.baseline) == ("shop/large", "stuck_pods_worst", 1, 0)
    assert worst.exceeds_limit
    assert reason in patches.held_back["shop/large"]
    assert patches.offered == 1


@pytest.mark.slow
def test_a_patch_lacks_the_resource_with_too_few_samples():
    class Halves:
        name = "Halves"

        def set_requests(self, pod):
            return {"cpu": 500, "memory": 500 * MIB}

    _, patches, files = compare_on(History().replicas(memory=[100] * 11 + [float("nan")] * 37), Halves)
    assert pod_of(files["patches/001-web.yaml"])["containers"][0]["resources"] == {"requests": {"cpu": "500m"}}
    assert "25%" in patches.held_back["shop/web"]
    assert "rollout strategies" in patches.unchecked
    assert "web,app,2,1000m,500m,1000Mi,1000Mi," in files["requests.csv"]
    assert "wants 500Mi" in files["requests.csv"]


@pytest.mark.slow
def test_a_cron_job_that_ran_only_before_the_rollout_is_named():
    history = History().replicas().pod("CronJob/rare", end=0.5).pod("CronJob/recent", begin=3, end=3.5)
    results, _, _ = compare_on(history, "KRR")
    warnings = " ".join(text for run in results.finished for text in run.facts.get("warnings", ()))
    assert "get no requests: shop/rare" in warnings
    assert "shop/recent" not in warnings
