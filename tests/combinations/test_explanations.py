"""On random experiments, the parts of a difference sum to it, and no policy beats a lower bound."""

import warnings
from random import Random

import pytest

import ksched
from ksched.errors import InputError
from ksched.report.analysis.causes import SPLIT
from ksched.report.page.sections.explanation import explanation
from tests.unit.report.answers import bounds_of

from .features import FEATURES, draw_features, draw_scenario
from .runner import EVENT_BUDGET, _less_overhead, event_budget

STRESSED = (
    "srtf", "las priorities", "gangs gang_scheduling", "horizon", "run_time_model", "gangs partial_gangs scaling",
    "node_crash checkpoints", "cluster_autoscaler", "inflate", "services karpenter", "window_of_replay", "draws",
)  # fmt: skip
RIVALS = ({"score": {"BestFit": 100}}, {"disable": ["DefaultPreemption"], "score": {"FreeMemory": 100}})


def experiment(seed, folder):
    """Draw a scenario with two policies, and with one of the features that bear on times or bounds."""
    rng, stressed = Random(seed), STRESSED[seed % len(STRESSED)].split()
    known = [name for name in stressed if name in FEATURES]
    groups = {FEATURES[name].group for name in known} | {"rival"}
    groups |= {"queue_order", "fairness", "job_policy"} if {"srtf", "las", "scaling"} & set(known) else set()
    features = []
    for name in draw_features(seed) if seed % 5 < 2 and "inflate" not in stressed else ("replicas", "gpus"):
        if FEATURES[name].group not in groups - {None} and FEATURES[name].needs in (None, *features):
            features.append(name)
    scenario = draw_scenario(seed, [*features, *known])
    if "inflate" in stressed:
        scenario.replay = {"mode": "inflate", "resource": "cpu", "ratio": rng.choice([0.4, 1.5])}
    scenario.rival = rng.choice(RIVALS)
    scenario.replicates = {"draws": 2} if "draws" in stressed else scenario.replicates
    return scenario, scenario.write(folder)


@pytest.mark.slow
def test_a_policy_that_runs_jobs_later_is_not_below_the_bound(tmp_path):
    test_parts_sum_to_the_difference_and_bounds_hold(70, tmp_path)


@pytest.mark.slow
@pytest.mark.sample(2, release=8)
@pytest.mark.parametrize("seed", range(200))
def test_parts_sum_to_the_difference_and_bounds_hold(seed, tmp_path):
    scenario, path = experiment(seed, tmp_path)
    warnings.simplefilter("ignore")
    only = [] if scenario.replicates else [f"seed={seed}", f"seed={seed + 1}"][: 1 + (seed % 7 == 0)]
    with event_budget(EVENT_BUDGET), _less_overhead(scenario):
        try:
            options = {"jobs": 1, "progress": False, "only": only}
            sweep = ksched.run_experiment(path, tmp_path / "results", **options)
        except InputError as error:
            pytest.skip(f"refused: {error}")
        assert not sweep.result.failed
        # A filled cluster has no times to ask for.
        primary = ["idle_final.cpu"] if scenario.replay.get("mode") == "inflate" else None
        comparison = ksched.compare(sweep.results, primary=primary)
    (workload,) = comparison.workloads
    causes = comparison.causes("rival", workload)
    for metric in SPLIT:
        row, sums = comparison.row("rival", workload, metric), causes[causes["metric"] == metric].groupby("by")
        assert len(sums) >= 3 if row else comparison.refusals or not len(sums)
        for _, parts in sums if row else ():
            assert (parts["part_s"].sum(), parts["job_share"].sum()) == pytest.approx((row["diff"], 1), abs=1e-6)
    values = comparison.per_replay.set_index(["run_id", "metric"])["value"].sort_index()
    for run in (run for runs in comparison.runs[workload].values() for run in runs):
        for name, metric in comparison.metrics.items():
            if metric.bound is not None and metric.parts == ():
                bound = metric.bound.function(comparison.tables(run))
                assert not (values[run.run_id, name] < bound - 1e-6).any(), (name, scenario.features)
    for metric, bound in bounds_of(comparison, workload).items():
        below = [policy for policy in comparison.policies if comparison.mean(policy, workload, metric) < bound - 1e-6]
        assert all(comparison.shortfalls(policy, workload, metric=metric) for policy in below)
        assert not below or metric.startswith("nodes_in_use")
    assert "nan" not in " ".join(explanation(comparison))
    answer = comparison.answer
    assert answer.obstacle is None
    assert [finding.result.policy for finding in answer.findings] == ["rival"]
    assert "rival " in str(answer) and "nan" not in str(answer)
