"""A sample of seeds in which every feature runs at least once, and the command line."""

import itertools

import pytest

import ksched

from .__main__ import main
from .features import FEATURES, draw_features, draw_scenario, refused_pair
from .runner import Outcome, check


def covering_seeds(at_least=24, *, direct=False):
    """Yield the first seeds, then those that run a feature that none before them did."""
    missing = {name for name, entry in FEATURES.items() if ("direct" in (name, entry.needs)) == direct}
    for seed in itertools.count():
        features = draw_features(seed, direct=direct)
        new = set() if refused_pair(features) else missing.intersection(features)
        missing -= new
        if new or seed < at_least:
            yield seed
        elif not missing:
            return
        assert seed < 5000, f"never drawn: {missing}"


def seed_cases(*, direct=False):
    """Return the covering seeds. CI runs a few that together have all their features; the others are ``release``."""
    drawn = {seed: draw_features(seed, direct=direct) for seed in covering_seeds(direct=direct)}
    runnable = {seed: set(features) for seed, features in drawn.items() if not refused_pair(features)}
    missing = set().union(*runnable.values())
    chosen = set()
    while missing:
        best = max(runnable, key=lambda seed: len(runnable[seed] & missing))
        chosen.add(best)
        missing -= runnable[best]
    return [pytest.param(seed, marks=[] if seed in chosen else [pytest.mark.release]) for seed in drawn]


@pytest.mark.parametrize("seed", seed_cases())
@pytest.mark.slow
def test_a_combination_satisfies_every_invariant(seed):
    scenario = draw_scenario(seed)
    assert check(scenario).violations == {}, scenario.features


@pytest.mark.parametrize("seed", seed_cases(direct=True))
@pytest.mark.slow
def test_both_paths_give_equal_tables(seed):
    scenario = draw_scenario(seed, draw_features(seed, direct=True))
    assert check(scenario) == Outcome(), scenario.features


REGRESSIONS = {
    "the workers of an elastic job have its columns": (123, "marginal_gain scaling own_columns"),
    "a gang is placed after an autoscaler has changed the nodes": (3, "gangs karpenter"),
    "a run ends although a descheduler keeps evicting a job and a service": (
        50681,
        "gangs multi_node_jobs node_selectors taints services endless_service node_churn coscheduling "
        "coscheduling_options rack_consolidation alpha_evolve kueue reclaim kueue_topology kueue_manifests descheduler",
    ),
    "a gang keeps to its planned nodes while cycles take time": (
        40749,
        "gangs multi_node_jobs required_rack kueue rival_without_preemption",
    ),
    "a start waits for workers whose creation takes time": (
        19776,
        "replicas gangs partial_gangs taints priorities non_preempting_priorities marginal_gain batches "
        "realistic_preset tight_rate_limit scaling karpenter node_loss",
    ),
    "the node controller does not spin on a node that its cache still has": (19528, "apiserver_restart node_loss"),
    "a run without nodes waits for jobs that are held back": (18376, "completed_jobs carbon_delay cluster_autoscaler"),
    "a member that is being bound restarts with its gang": (
        16387,
        "replicas gangs services priorities node_churn completed_jobs alpha_evolve apiserver_latency traffic",
    ),
    "a batch plan is carried out although cycles take time": (14884, "services batches scheduler_latency"),
    "jobs are not moved in every round for one that a filter refuses": (
        14094,
        "marginal_gain on_preemption etcd_latency scaling refusing_filter",
    ),
    "a job that migrates keeps its quota": (
        13609,
        "gangs multi_node_jobs taints priorities rack_consolidation kueue reclaim",
    ),
    "pressure that ends during a partition is not reported after it": (
        13453,
        "replicas gangs gpus dependencies preferred_rack usage memory_pressure run_time_model node_partition",
    ),
    "a window's goodput leaves out lost checkpoints": (10366, "bare_pods usage memory_pressure checkpoints window"),
    "a window's peak leaves out the horizon's instant": (10505, "horizon window"),
    "elastic gangs run below their submitted size": (1, "gangs partial_gangs marginal_gain scaling"),
    "a retried status write does not undo a later one": (
        1318,
        "gangs partial_gangs kueue reclaim etcd_latency cluster_autoscaler checkpoints component_partition "
        "slow_network",
    ),
    "a gang that is being resized keeps its required rack": (
        6,
        "gangs partial_gangs marginal_gain required_rack scaling",
    ),
    "nodes join after an api-server outage": (632, "replicas karpenter apiserver_restart"),
    "no scale-up from zero for pods without quota": (
        786,
        "infeasible_job priorities bare_pods kubernetes_1_35 kueue reclaim karpenter checkpoints",
    ),
    "a victim was replaced before its binding": (1251, "priorities bare_pods schedulers checkpoints node_loss"),
    "Jobs are synced in the order of their bindings, for rows as for objects": (
        1905,
        "direct crowd gangs services priorities urgent_jobs short_times required_rack batches checkpoints backlog",
    ),
    "one cycle at a time follows a first attempt that preempts": (2, "direct gangs priorities"),
    "a plugin sees the nomination of a held pod that is deleted": (
        3098,
        "direct gangs urgent_jobs bare_pods coscheduling coscheduling_options job_overheads witness",
    ),
    "a reboot clears memory pressure": (
        1158,
        "replicas gangs gpu_sharing priorities coscheduling sjf packing reclaim etcd_latency memory_pressure "
        "slow_registry fault_rates",
    ),
}


@pytest.mark.sample(4)
@pytest.mark.parametrize(("seed", "features"), REGRESSIONS.values(), ids=REGRESSIONS)
@pytest.mark.slow
def test_a_rare_combination_satisfies_every_invariant(seed, features):
    assert check(draw_scenario(seed, features.split())) == Outcome()


@pytest.mark.sample(1)
@pytest.mark.parametrize("others", ["services node_churn", "gangs priorities", "services cluster_autoscaler"])
@pytest.mark.slow
def test_both_paths_agree_on_a_replay_that_begins_late(others):
    scenario = draw_scenario(1, ["rollout", "late_beginning", *others.split()])
    seconds = {key: int(text.removesuffix("s")) for key, text in scenario.cluster["right_sizing"].items()}
    assert seconds["warm_up"] < seconds["after"]
    assert check(scenario) == Outcome()


@pytest.mark.slow
def test_metrics_are_computed_for_a_run_that_never_had_a_node():
    scenario = draw_scenario(0, ["karpenter", "all_metrics"])
    scenario.configure(autoscaling={"trace_nodes": False, "groups": {"large": {"start": 0}}})
    scenario.replay["horizon"] = "10s"
    assert check(scenario) == Outcome()


@pytest.mark.parametrize(
    "features",
    ["fifo drf", "topology kubernetes_1_35", "schedulers kueue", "schedulers consolidate", "rollout several_tables"],
)
def test_an_unsupported_pair_is_refused_before_the_run(features):
    assert check(draw_scenario(0, features.split())) == Outcome(refused=True)


@pytest.mark.slow
def test_the_command_line_keeps_an_experiment_and_its_results(tmp_path):
    assert main(["3", "--features=gangs", "--write", str(tmp_path)]) == 0
    jobs = ksched.open_results(tmp_path / "3" / "results").table("jobs")
    assert list(jobs["replicas"]) == [job.size for job in draw_scenario(3, ["gangs"]).jobs]
