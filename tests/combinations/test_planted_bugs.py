"""Each invariant catches a bug planted in the product, without help from the product's own audit."""

from __future__ import annotations

from collections.abc import Callable
from pkgutil import resolve_name
from typing import NamedTuple

import pytest

from ksched.errors import InputError

from .features import draw_scenario
from .invariants import COMPARISON_INVARIANTS, RUN_INVARIANTS
from .runner import check, shrink

pytestmark = pytest.mark.slow


class Bug(NamedTuple):
    """``replacement`` is called instead of ``target``, with the original as its first argument."""

    invariant: str
    features: str
    target: str
    replacement: Callable


def do_nothing(original, *args, **kwargs):
    return None


def refuse(original, *args, **kwargs):
    raise InputError("not supported")


def run_half(original, progress, pod, work, run_ns):
    return original(progress, pod, work, run_ns // 2)


def report_early_ends(original, jobs, count, runs, attempts):
    return original(jobs, count, runs._replace(ended_ns=(runs.started_ns + runs.ended_ns) // 2), attempts)


def ignore_gangs(original, metadata, workloads, names):
    return [
        tuple({key: value for key, value in part.items() if "gang" not in key} for part in parts)
        for parts in original(metadata, workloads, names)
    ]


def end_early(original, end):
    end._stop()


RUN_END = "ksched.runs.jobs.run_end.RunEnd"
RECOVERY = "ksched.runs.jobs.recovery.Recovery"
BUGS = {
    "the run never ends": Bug("termination", "descheduler", f"{RUN_END}._check", do_nothing),
    "a valid experiment is refused": Bug("refusal", "", "ksched.experiments.study.planner.make_plan", refuse),
    "a refusal comes during the run": Bug("crash", "", "ksched.runs.simulation.Simulation.run", refuse),
    "kubelets admit everything": Bug(
        "node_capacity",
        "schedulers replicas apiserver_latency",
        "ksched.cluster.kubelet.node.admission.NodeAllocation.refusal",
        do_nothing,
    ),
    "reservations have no end": Bug(
        "purchases", "catalogue replicas", "ksched.features.autoscaling.fleet.reservations", lambda *args: []
    ),
    "a stopped replica stays ready": Bug(
        "availability", "services priorities", "ksched.features.outages.feature.OutagesFeature._stopped", do_nothing
    ),
    "taints are ignored": Bug(
        "placement", "taints", "ksched_plugins.kubernetes.taint_toleration.TaintToleration.filter", do_nothing
    ),
    "pods run half their time": Bug(
        "work", "apiserver_latency", "ksched.cluster.kubelet.execution.progress.WorkProgress.start", run_half
    ),
    "the loop reports half the run times": Bug(
        "work", "", "ksched.runs.direct.loop.table_jobs.TableJobs.results", report_early_ends
    ),
    "the direct path never syncs Jobs": Bug(
        "paths", "direct gangs", "ksched.runs.direct.jobs.DirectJobs.catch_up", do_nothing
    ),
    "quota is not charged": Bug("quotas", "kueue", "ksched_plugins.shares.quota.ClusterQueue.add", do_nothing),
    "a flavor's labels are ignored": Bug(
        "placement", "kueue_flavors", "ksched.framework.jobs.plan.JobPlan.require_labels", do_nothing
    ),
    "gangs start pod by pod": Bug(
        "gangs", "gangs", "ksched.traces.replaying.pod_metadata.PodMetadata.of_many", ignore_gangs
    ),
    "a required rack is ignored": Bug(
        "racks", "gangs required_rack", "ksched.framework.jobs.planner.JobPlanner.chosen_fit", do_nothing
    ),
    "a broken gang runs on": Bug("gangs", "gangs node_churn", f"{RECOVERY}._restart_gang", do_nothing),
    "dependencies are ignored": Bug(
        "submissions", "dependencies", "ksched.runs.jobs.held_arrivals.HeldArrivals.hold", do_nothing
    ),
    "data takes no time": Bug(
        "transfers",
        "dependencies edges",
        "ksched.features.workflows.inputs.InputTimes.ready_ns",
        lambda *args: 0,
    ),
    # In place of the property, a method is always true.
    "every pod is preemptible": Bug(
        "protection", "priorities protected_jobs", "ksched.tables.pod_view.PodView.preemptible", do_nothing
    ),
    "lost pods are not resubmitted": Bug("completion", "bare_pods node_churn", f"{RECOVERY}._resubmit", do_nothing),
    "the run ends at its first check": Bug("completion", "gangs", f"{RUN_END}._check", end_early),
    "time on a node counts as wait": Bug(
        "tables", "", "ksched.common.accounting.arrays.Groups.following", lambda original, *args: original(*args) * 0
    ),
    "allocation is sampled": Bug(
        "metrics",
        "",
        "ksched.report.metrics.outcomes.state_series",
        lambda original, run, column: (run.samples["t_us"].to_numpy(), run.samples[column].to_numpy(dtype="float64")),
    ),
    "pairs include unmatched jobs": Bug(
        "paired_differences",
        "rival_refusing_work",
        "ksched.report.data.results.RunTables.limited_to",
        lambda original, run, kept: run,
    ),
    "latency counts as a split gang": Bug(
        "rules", "gangs apiserver_latency", "ksched.report.analysis.rules._binding_lag_us", lambda original, run: 0
    ),
    "less work may win": Bug("verdicts", "rival_refusing_work", "ksched.report.analysis.judge.less_work", do_nothing),
}


def plant(monkeypatch, bug):
    original = resolve_name(bug.target)
    monkeypatch.setattr(bug.target, lambda *args, **kwargs: bug.replacement(original, *args, **kwargs))
    monkeypatch.setattr("ksched.runs.simulation.audit", lambda *args, **kwargs: None)
    monkeypatch.setattr("ksched.features.workflows.feature.audit_inputs", lambda *args: None)


@pytest.mark.parametrize("bug", BUGS.values(), ids=BUGS)
@pytest.mark.sample(3)
def test_a_planted_bug_is_caught(monkeypatch, bug):
    scenarios = (draw_scenario(seed, bug.features.split()) for seed in range(20))
    with monkeypatch.context() as patch:
        plant(patch, bug)
        caught = next((one for one in scenarios if bug.invariant in check(one, budget=20_000).violations), None)
    assert caught is not None
    assert check(caught, budget=20_000).violations == {}


def test_every_invariant_has_a_planted_bug():
    names = {invariant.__name__ for invariant in (*RUN_INVARIANTS, *COMPARISON_INVARIANTS)}
    assert names <= {bug.invariant for bug in BUGS.values()}


def test_shrinking_keeps_only_the_features_that_a_violation_needs(monkeypatch):
    plant(monkeypatch, BUGS["dependencies are ignored"])
    scenario = draw_scenario(0, ["gpus", "dependencies", "fifo"])
    assert shrink(scenario, "submissions").features == ("dependencies",)


def test_each_bug_has_a_place():
    for name, bug in BUGS.items():
        target = resolve_name(bug.target)
        assert callable(target) or isinstance(target, property), name
