"""Equal facts give equal answers from Prometheus and from a table, through every entry point.

`python -m tests.services SEED FOLDER --equal-facts` writes the traces of a seed.
"""

import shutil
from functools import cache

import numpy as np
import pytest
import yaml

import ksched
from tests.services.commands import advice_rows, advised_amounts, compare_krr, import_history, import_table
from tests.services.generator import IN_TABLES, draw_traits, generate
from tests.services.truth import current_requests, krr_requests

pytestmark = [pytest.mark.slow, pytest.mark.needs("prometheus", "promtool")]
SEEDS = range(6)
SOURCES = ("table", "history")
ONCE = {"defaults": "auto", "replicates": {"draws": 0}}
QUIET = {"rivals": [], "jobs": 1, "progress": False}
AUTOSCALED = {"autoscaling": {"recorded": True}}
NODES = ["nodes_provisioned", "capacity_provisioned.cpu"]
REQUESTS = ["requested_cores", "requested_gib"]
RISKS = ["unserved_cpu", "unserved_cpu_worst", "memory_evictions", "oom_kills"]


class Crowd:
    """Request next to no CPU, and prefer the first node, which cannot serve all pods."""

    name = "Crowd"

    def set_requests(self, pod):
        return {container: {"cpu": 10} for container in pod.container_requests}

    def score(self, cycle, pod, nodes):
        return 100 * (np.array(nodes.names) == "node-0")


def cluster_of(seed):
    return generate(seed, [name for name in draw_traits(seed) if name in IN_TABLES])


@pytest.fixture(scope="module")
def trace(tmp_path_factory):
    @cache
    def imported(seed, source):
        folder = tmp_path_factory.mktemp(f"seed-{seed}-{source}-")
        if source == "history":
            return import_history(cluster_of(seed), folder)
        return import_table(cluster_of(seed), folder, shuffled=source == "shuffled")

    return imported


@pytest.fixture(scope="module")
def output(trace):
    @cache
    def compared(seed, source):
        path = trace(seed, source)
        return compare_krr(path, path.parent / "out", "--autoscale")

    return compared


@cache
def comparison_of(folder):
    return ksched.compare(ksched.open_results(folder))


def values(folder, metrics, policies=("default", "KRR")):
    runs = comparison_of(folder).per_run.itertuples()
    by_name = {(run.policy, f"{run.metric}.{run.part}".rstrip(".")): run.value for run in runs}
    return {f"{metric} of {policy}": by_name[policy, metric] for policy in policies for metric in metrics}


def replays(folder):
    return {run.axes["policy"]: run.run_id for run in ksched.open_results(folder).finished}


def question(folder):
    """Return what a comparison asks, and under which rules."""
    comparison = comparison_of(folder)
    config = ksched.open_results(folder).finished[0].config
    rules = {key: config["cluster"].get(key) for key in ("right_sizing", "usage", "run_time")}
    return rules | {"metric": comparison.answer.column.metric, "baseline": comparison.baseline}


@pytest.mark.sample(1)
@pytest.mark.parametrize("seed", SEEDS)
class TestBothSources:
    def test_the_question_is_equal(self, output, seed):
        expected = question(output(seed, "history"))
        assert expected["right_sizing"]
        assert question(output(seed, "table")) == expected

    def test_the_same_containers_are_listed(self, output, seed):
        assert set(advice_rows(output(seed, "table"))) == set(advice_rows(output(seed, "history")))

    def test_the_nodes_are_equal(self, output, seed):
        table = output(seed, "table")
        history = output(seed, "history")
        assert values(table, REQUESTS) == pytest.approx(values(history, REQUESTS), rel=0.01)
        policies = ["default", "KRR"]
        if "namesakes" in draw_traits(seed):
            # The sources rename these differently, and a rollout follows the names. Like another tie-break, another
            # order can leave one node just above the autoscaler's threshold.
            policies.remove("KRR")
            assert values(table, NODES[:1]) == pytest.approx(values(history, NODES[:1]), abs=1)
        assert values(table, NODES, policies) == pytest.approx(values(history, NODES, policies), rel=0.01)

    def test_the_risks_are_equal(self, output, seed):
        expected = values(output(seed, "history"), RISKS)
        assert values(output(seed, "table"), RISKS) == pytest.approx(expected, abs=0.1)

    def test_a_reckless_policy_has_equal_risks_on_fixed_nodes(self, trace, seed, tmp_path):
        for source in SOURCES:
            ksched.evaluate(Crowd, trace(seed, source), output=tmp_path / source, **ONCE, **QUIET)
        expected = values(tmp_path / "history", RISKS, ["Crowd"])
        assert expected["unserved_cpu of Crowd"] > 1
        # A rate between two scrapes blurs each change of the usage.
        assert values(tmp_path / "table", RISKS, ["Crowd"]) == pytest.approx(expected, rel=0.05)
        assert question(tmp_path / "table") == question(tmp_path / "history")

    def test_the_order_of_rows_changes_nothing(self, output, seed):
        ordered = output(seed, "table")
        shuffled = output(seed, "shuffled")
        assert question(shuffled) == question(ordered)
        assert values(shuffled, NODES + RISKS) == pytest.approx(values(ordered, NODES + RISKS))
        assert advice_rows(shuffled) == advice_rows(ordered)


@pytest.mark.sample(len(SOURCES))
@pytest.mark.parametrize(("source", "seed"), [(source, seed) for source in SOURCES for seed in SEEDS])
class TestAgainstTheTruth:
    def test_krr_requests_what_the_whole_history_needs(self, output, source, seed):
        workloads = [workload for workload in cluster_of(seed).workloads if workload.exists]
        requests = advised_amounts(output(seed, source), "request", workloads)
        assert requests == pytest.approx(krr_requests(workloads), abs=1)

    def test_today_is_the_current_release(self, output, source, seed):
        workloads = [workload for workload in cluster_of(seed).workloads if workload.exists]
        assert advised_amounts(output(seed, source), "today", workloads) == current_requests(workloads)

    def test_krr_saves_nodes(self, output, source, seed):
        default, krr = values(output(seed, source), ["capacity_provisioned.cpu"]).values()
        assert krr < 0.9 * default

    def test_a_healthy_cluster_replays_without_harm(self, trace, source, seed, tmp_path):
        """Without a rollout, the first half is measured too."""
        ksched.evaluate(["default"], trace(seed, source), output=tmp_path, **ONCE, **QUIET)
        harm = values(tmp_path, [*RISKS, "evicted_pods"], ["default"])
        assert harm == dict.fromkeys(harm, 0)


@pytest.mark.sample(1)
@pytest.mark.parametrize("source", SOURCES)
@pytest.mark.parametrize("seed", SEEDS[:2])
class TestEntryPoints:
    """These start from a copy of the command's results, so only a run that differs is simulated again."""

    def test_evaluate_makes_the_replays_of_the_command(self, trace, output, source, seed, tmp_path):
        copy = shutil.copytree(output(seed, source), tmp_path / "out")
        result = ksched.evaluate("KRR", trace(seed, source), name=source, output=copy, **AUTOSCALED, **ONCE, **QUIET)
        assert replays(copy) == replays(output(seed, source))
        assert result.answer.column == comparison_of(output(seed, source)).answer.column

    def test_an_objective_gives_the_values_of_the_command(self, trace, output, source, seed):
        folder = output(seed, source)
        rollout = yaml.safe_load((folder / "experiment.yaml").read_text())["cluster"]["right_sizing"]
        keys = AUTOSCALED | ONCE | {"right_sizing": rollout}
        with ksched.Objective(trace(seed, source), metrics=RISKS, isolate=False, **keys) as objective:
            outcome = objective("KRR")
        assert outcome.error is None
        assert outcome.value == pytest.approx(comparison_of(folder).answer.findings[0].result.value)
        risks = {f"{name} of KRR": outcome.metrics[name] for name in RISKS}
        assert risks == pytest.approx(values(folder, RISKS, ["KRR"]))

    def test_tune_rolls_out_requests_as_the_command_does(self, trace, output, source, seed, tmp_path):
        pytest.importorskip("optuna")
        folder = output(seed, source)
        whole = {"path": str(trace(seed, source)), "replicates": ONCE["replicates"]}
        train = {"seed": [2]}
        column = comparison_of(folder).answer.column
        goal = f"{column.metric}.{column.part}".rstrip(".")
        study = {
            "name": source,
            "defaults": "auto",
            "rivals": [],
            "trace": whole,
            "policy": {"profile": "KRR", "args": {"KRR": {"cpuPercentile": "${percentile}"}}},
            "tune": {"arguments": {"percentile": [95]}, "goal": goal, "train": train, "trials": 1},
        }
        (tmp_path / "study.yaml").write_text(yaml.safe_dump(study | AUTOSCALED))
        copy = shutil.copytree(folder, tmp_path / "out")
        tuned = ksched.tune(tmp_path / "study.yaml", copy, jobs=1)
        assert question(copy) == question(folder)
        assert values(copy, NODES + RISKS) == pytest.approx(values(folder, NODES + RISKS))
        assert any(run.counts.get("requests") for run in ksched.open_results(tuned.search).finished)
