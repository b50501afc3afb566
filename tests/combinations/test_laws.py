"""A verdict agrees with plain arithmetic on the raw tables, in random studies with automatic defaults.

Each study has a drawn scenario as one of three tables, at two loads. The others are a busy and a quiet table.
"""

import math
import re
from dataclasses import replace
from functools import cache
from random import Random

import numpy as np
import pandas as pd
import pytest
import yaml

import ksched
from ksched.common.files import scratch_folder
from ksched.report.answer.differences import from_baseline
from ksched.traces import write_trace
from tests.combinations.features import draw_scenario
from tests.combinations.scenario import Job

pytestmark = pytest.mark.slow

FEATURES = ("replicas", "services", "node_selectors", "taints", "distinct_requests", "own_columns", "priorities")
ODDITIES = ("endless_service", "infeasible_job", "lasting", "dependencies")
METRICS = ("job_wait_mean", "imbalance_mean.cpu", "nodes_in_use_mean")
PLACEBO = """
import numpy as np


class Mine:
    name = "Mine"

    def score(self, cycle, pod, nodes):
        return 100 - 100 * np.argsort(np.argsort(nodes.names)) / len(nodes)
"""


def seeds(test):
    return pytest.mark.sample(4, release=8)(pytest.mark.parametrize("seed", range(36))(test))


def tables_of(seed):
    """Draw three scenarios. No job waits in the last, so its means are zero."""
    rng = Random(seed)
    oddity = ODDITIES[seed % len(ODDITIES)]
    features = [*rng.sample(FEATURES, 2), *{oddity} - {"lasting"}]
    scenarios = [draw_scenario(seed, features), draw_scenario(seed + 100, features), draw_scenario(seed, ())]
    scenarios[2].jobs = [Job(f"j{number}", 500 * number, 1, [30]) for number in range(4)]
    for scenario in scenarios:
        scenario.nodes = scenarios[0].nodes
        if oddity == "lasting":  # more than fit, so that pending pods prolong some runs
            sizes = [rng.choice([0.5, 1, 1, 2, 3]) for _ in range(8)]
            scenario.jobs = [Job(f"j{number}", 15 * number, cpu, [None]) for number, cpu in enumerate(sizes)]
    return scenarios


@cache
def study(seed, names=("a", "b", "c"), label="mine"):
    """Compare a copy of FirstFit on tables with these file names, which are listed in their alphabetical order."""
    folder = scratch_folder() / f"laws-{seed}-{label}-{names[0]}"
    for name, scenario in zip(names, tables_of(seed), strict=True):
        write_trace(scenario._trace(), folder / name)
    (folder / "mine.py").write_text(PLACEBO)
    keys = {
        "name": "laws",
        "defaults": "auto",
        "primary": [METRICS[seed % len(METRICS)]],
        "axes": {"policy": {label: "mine.py"}, "load": [1, 2]},
        "trace": {"path": sorted(names), "edit": {"load": "${load}"}},
    }
    (folder / "experiment.yaml").write_text(yaml.safe_dump(keys, sort_keys=False))
    sweep = ksched.run_experiment(folder / "experiment.yaml", folder / "results", jobs=1, progress=False)
    sweep.raise_failures()
    return ksched.compare(sweep.results)


def paired_runs(comparison):
    """Yield the runs of all policies on each workload and seed, by policy."""
    for by_policy in comparison.runs.values():
        for runs in zip(*by_policy.values(), strict=True):
            yield dict(zip(by_policy, runs, strict=True))


def reported(comparison, run, metric, part=""):
    return comparison.metrics[metric](comparison.tables(run))[part]


def shares_at(run, times_us, lasting_until_us=np.inf):
    """Return the requested share of each node's CPU at some times, as an array of times by nodes."""
    nodes = run.table("nodes")
    pods = run.table("pods").dropna(subset="t_scheduled_us")
    begins = pods["t_scheduled_us"].to_numpy(float)
    ends = pods["t_end_us"].to_numpy(float, na_value=lasting_until_us)
    is_held = (begins <= times_us[:, None]) & (ends > times_us[:, None])
    requests = pods["cpu_milli"].to_numpy(float)[:, None] * (
        pods["node"].to_numpy()[:, None] == nodes["node"].to_numpy()
    )
    return is_held @ requests / nodes["cpu_milli"].to_numpy(float)


def planned_end_us(run):
    """Return when all replicas would have ended without waits, if any ends. Other pods count until then."""
    replicas = run.table("replicas")[["t_submit_us", "nominal_s", "t_end_us"]].astype(float)
    ends = (replicas["t_submit_us"] + 1e6 * replicas["nominal_s"]).fillna(replicas["t_end_us"]).dropna()
    return max(ends.max(), replicas["t_submit_us"].max()) if len(ends) else np.inf


def instants(runs):
    pods = [run.table("pods") for run in runs.values()]
    times = [table[name].dropna().to_numpy(float) for table in pods for name in ("t_scheduled_us", "t_end_us")]
    return np.unique(np.concatenate([[0, max(run.t_end_us for run in runs.values())], *times]))


@seeds
def test_the_first_sentence_has_the_sign_of_the_plain_means(seed):
    comparison = study(seed)
    answer = comparison.answer
    if not answer.grid_results:
        assert answer.obstacle is not None
        return
    overall = answer.grid_results[0].result
    pairs = comparison.pairs.query("metric == @answer.column.metric and part == @answer.column.part")
    means = pairs.groupby(["policy", "workload"])[["value", "baseline"]].mean().groupby("policy").mean()
    own = means["value"]["mine"]
    other = means["value"].get(overall.other, means["baseline"]["mine"])
    assert (overall.value, overall.other_value) == pytest.approx((own, other))
    word = re.search(r"\b(lower|fewer|higher|more|the same)\b", str(answer).partition(overall.policy)[2])[1]
    sign = {"lower": -1, "fewer": -1, "the same": 0}.get(word, 1)
    assert sign == (0 if math.isclose(own, other) else np.sign(own - other))


@seeds
def test_the_imbalance_is_a_mean_weighted_by_the_running_requests(seed):
    comparison = study(seed)
    for runs in paired_runs(comparison):
        for policy, run in runs.items():
            times = instants({policy: run})
            shares = shares_at(run, times)
            imbalances = 100 * shares.std(axis=1)
            requests = shares @ run.table("nodes")["cpu_milli"].to_numpy(float)
            if run.table("pods")["t_end_us"].isna().all():  # only the final state counts
                by_hand = imbalances[-1]
            else:
                by_hand = np.average(imbalances[:-1], weights=requests[:-1] * np.diff(times))
            assert reported(comparison, run, "imbalance_mean", "cpu") == pytest.approx(by_hand, abs=1e-3)
    assert "different-periods" not in {warning.kind for warning in comparison.answer.warnings}


@seeds
def test_a_policy_that_is_never_worse_is_not_reported_as_worse(seed):
    comparison = study(seed)
    for runs in paired_runs(comparison):
        end_us = planned_end_us(runs[comparison.baseline])
        times = np.append(instants(runs), end_us)
        in_use = {policy: np.count_nonzero(shares_at(run, times, end_us), axis=1) for policy, run in runs.items()}
        ends = {policy: run.table("jobs").set_index("job")["t_end_us"].astype(float) for policy, run in runs.items()}
        for one, other in ((one, other) for one in runs for other in runs):
            if (in_use[one] <= in_use[other]).all():
                for metric in ("nodes_in_use_mean", "nodes_in_use_max"):
                    assert reported(comparison, runs[one], metric) <= reported(comparison, runs[other], metric)
            if (ends[one] <= ends[other].reindex_like(ends[one])).all():
                for metric in ("makespan", "workflow_completion_mean"):
                    assert not reported(comparison, runs[one], metric) > reported(comparison, runs[other], metric)


@seeds
def test_a_further_win_never_turns_a_gain_into_a_loss(seed):
    comparison = study(seed)
    column = comparison.answer.column
    results = comparison.results

    def gain(axis, values):
        some = replace(results, finished=[run for run in results.finished if run.axes[axis] in values])
        overall = from_baseline(ksched.compare(some), "mine", "", column)
        return overall.other_value - overall.value if overall else 0  # lower is better in all METRICS

    for axis in ("load", "seed"):
        added, *others = reversed(results.axes[axis])
        if gain(axis, others) > 0 and gain(axis, [added]) >= 0:
            assert gain(axis, results.axes[axis]) > 0


def verdicts(comparison):
    answer = comparison.answer
    differences = [matchup.result for matchup in answer.grid_results]
    return answer.best_built_in, answer.panel_ties, [(one.other, one.verdict, one.is_worse) for one in differences]


@seeds
def test_the_names_of_files_and_policies_change_no_verdict(seed):
    assert verdicts(study(seed)) == verdicts(study(seed, ("x", "y", "z"), "another"))


@pytest.mark.sample(2, release=3)
@pytest.mark.parametrize("seed", range(36))
def test_the_order_of_files_changes_no_value_or_verdict(seed):
    in_order = study(seed)
    reordered = study(seed, ("z", "y", "x"))
    assert verdicts(in_order) == verdicts(reordered)
    means = [
        one.per_run.groupby(["policy", "workload", "metric", "part"])["value"].mean() for one in (in_order, reordered)
    ]
    assert means[0].to_dict() == pytest.approx(means[1].to_dict(), nan_ok=True)


@seeds
def test_a_copy_of_a_built_in_policy_never_gains_on_the_best_one(seed):
    answer = study(seed).answer
    assert answer.panel_size > 1 and not answer.panel_cell
    for matchup in answer.grid_results:
        overall = matchup.result
        if overall.other in (answer.best_built_in, *answer.panel_ties) and overall.is_comparable:
            assert overall.is_zero or overall.is_worse


def queued_jobs(seed):
    """Draw a busy table whose time limits say little about its run times."""
    rng = np.random.default_rng(seed)
    jobs = {"job": [f"j{number}" for number in range(30)], "submit_s": np.sort(rng.integers(0, 600, 30))}
    jobs |= {"run_s": rng.integers(10, 300, 30), "cpu": rng.integers(1, 5, 30), "user": rng.choice(["a", "b"], 30)}
    return pd.DataFrame(jobs | {"time_limit_s": rng.choice([300.0, 600.0, 3600.0], 30)})


def nodes_of(count):
    return [{"name": f"n{number}", "cpu": 4, "mem_gb": 8} for number in range(count)]


@seeds
def test_a_rival_changes_no_other_policys_values(seed):
    rng = Random(seed)
    policies = ["default", rng.choice(["sjf", "backfill", "Fifo+Backfill", "BestFit"])]
    rival = rng.choice(["shortest-oracle", "backfill-oracle", "shortest-first", "MostAllocated"])
    jobs = queued_jobs(seed)
    tables = []
    for listed in (policies, [*policies, rival]):
        result = ksched.evaluate(listed, jobs, nodes=nodes_of(2), jobs=1, progress=False)
        tables.append(result.table("jobs", policy=policies[1])[["job", "t_start_us", "t_end_us"]])
    pd.testing.assert_frame_equal(*tables, check_categorical=False)


class SeesEstimates:
    name = "SeesEstimates"

    def __init__(self):
        self.seen = {}

    def score(self, cycle, pod, nodes):
        self.seen[pod.job] = pod.estimated_run_s
        return np.zeros(len(nodes))


@seeds
def test_an_empty_cell_changes_nothing_that_a_policy_knows_of_other_jobs(seed):
    jobs = queued_jobs(seed)
    row = seed % len(jobs)
    jobs.loc[row, "time_limit_s"] = np.nan
    policy = SeesEstimates()
    ksched.evaluate([policy], jobs, nodes=nodes_of(30), isolate=False, progress=False)
    limits = jobs["time_limit_s"].fillna(jobs["time_limit_s"].max())
    assert policy.seen == dict(zip(jobs["job"], limits, strict=True))


class FirstNodes:
    name = "FirstNodes"

    def __init__(self, count=1):
        self.count = count

    def filter(self, cycle, pod, nodes):
        return {"an idle node": nodes.name_ranks >= self.count}


@seeds
def test_a_policy_that_idles_nodes_does_not_win_the_automatic_metric(seed):
    jobs = queued_jobs(seed)
    jobs = jobs.assign(submit_s=jobs["submit_s"] * 15)
    policy = FirstNodes(1 + seed % 2)
    comparison = ksched.evaluate(policy, jobs, nodes=nodes_of(8), jobs=1, progress=False).comparison
    (workload,) = comparison.workloads
    assert comparison.question.metric == "node_hours_in_use"
    row = comparison.frame.query("metric == 'node_hours_in_use'").iloc[0]
    has_queue = comparison.mean("FirstNodes", workload, "job_wait_mean") > 0
    assert row["diff"] < 0 or not has_queue
    slowdowns = [comparison.mean(name, workload, "slowdown_mean") for name in ("FirstNodes", comparison.baseline)]
    assert row["comparable"] == (slowdowns[0] <= 1.05 * slowdowns[1])
