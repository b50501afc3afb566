"""Each metric that can make a headline or a cost has a value worked out by hand, here or in test_metrics.py."""

from collections.abc import Mapping
from dataclasses import replace
from functools import cache

import pytest

from ksched import question
from ksched.features.traffic import report as traffic
from ksched.report import RunTables, all_metrics
from ksched.report.answer import columns
from ksched.report.data.job_classes import OWNERS

from .fabricated import small_run
from .test_metrics import EXPECTED

HOUR = 3_600_000_000
ENERGY = {"energy": {"machines": {"*": [100, 200]}, "carbon": 400, "price": 0.2}}


def pod(workload, node, begin, end, *, created=None, stopped=None, **more):
    """A pod of one core, with times in hours. ``stopped`` is the outcome and reason of an interruption."""
    row = {"workload": workload, "node": node, "t_scheduled_us": begin * HOUR, **more}
    row["t_create_us"] = HOUR * (begin if created is None else created)
    if stopped:
        return row | {"t_deleted_us": end * HOUR, "outcome": stopped[0], "reason": stopped[1]}
    return row | {"t_finished_us": end and end * HOUR}


def changed(run, **fields):
    return RunTables(replace(run.run, **fields))


@cache
def scaled():
    """The run ends at hour 6. Without waits, some job would run from 0 to 2 and from 4 to 5. No autoscaler runs.

    node  cores  price  paid for  in use
    own   4      none   0-6       0-1, 4-6
    a     8      2      0-6       0-2, 3-5
    b     16     5      1-3       2-3
    """
    pods = [
        pod("early", "own", 0, 1),
        pod("moved", "a", 0, 2, stopped=("evicted", "Descheduled")),
        pod("waits", "b", 2, 3, created=1),
        pod("moved", "b", 2, 3, stopped=("evicted", "NodeScaleDown"), incarnation=1),
        pod("moved", "a", 3, 5, stopped=("preempted", "Preempted"), incarnation=2),
        pod("lost", "own", 4, 5, stopped=("failed", "OOMKilled")),
        pod("moved", "own", 5, 6, incarnation=3),
    ]
    nodes = [
        {"node": "own", "taints": "old:PreferNoSchedule"},
        {"node": "a", "taints": "", "cpu_milli": 8000},
        {"node": "b", "taints": "", "cpu_milli": 16000, "t_add_us": 2 * HOUR, "t_remove_us": 3 * HOUR},
    ]
    costs = {"node": ["a", "b"], "group": ["cloud", "cloud"], "price_per_hour": [2.0, 5.0]}
    costs |= {"t_from_us": [0, HOUR], "t_to_us": [6 * HOUR, 3 * HOUR]}
    run = small_run(pods, nodes, end_us=6 * HOUR, node_costs=costs)
    run.pods["best_weight"] = [None, 9, 9, 9, 9, None, 9]
    run.pods["preferred_weight"] = [None, 9, 0, 0, 9, None, 4]
    run.pods["untolerated_taints"] = [1, 0, 0, 0, 1, 0, 1]  # on "a", release 0.9 has counted the autoscaler's mark
    return run


@cache
def queued():
    """Two jobs of 1 h and 2 h arrive together, and run one after the other on a node of 4 cores at a price of 2."""
    pods = [pod("first", "a", 0, 1), pod("second", "a", 1, 3, created=0)]
    costs = {"node": ["a"], "group": ["cloud"], "price_per_hour": [2.0], "t_from_us": [0], "t_to_us": [3 * HOUR]}
    return changed(small_run(pods, [{"gpu_model": ""}], end_us=3 * HOUR, node_costs=costs), experiment=ENERGY)


@cache
def due():
    """Three jobs end after 1, 2 and 4 h. All but the second are due after 1.5 h."""
    pods = [pod(name, "a", 0, end) for name, end in zip("xyz", (1, 2, 4), strict=True)]
    submitters = {"workload": list("xyz"), "t_deadline_us": [3 * HOUR // 2, None, 3 * HOUR // 2]}
    submitters |= dict.fromkeys(OWNERS, ["all"] * 3)
    return small_run(pods, [{"node": "a"}], end_us=4 * HOUR, submitters=submitters)


@cache
def service():
    """Its replicas share a node until hour 1, and a zone until hour 3. The last one arrives at 4."""
    places = [("a", 0), ("a", 0), ("b", 1), ("c", 3), ("c", 4)]
    pods = [pod("web", node, begin, None, index=index) for index, (node, begin) in enumerate(places)]
    nodes = [{"node": node, "zone": zone} for node, zone in zip("abc", "xxy", strict=True)]
    return small_run(pods, nodes, end_us=5 * HOUR)


@cache
def snapshot():
    """Of three empty nodes, one must stay. One pod found no node, and one was preempted."""
    nodes = {"replicas": [6, 0, 0, 0], "removable": [True, True, True, False], "zone": list("xxyy")}
    spread = {"service": list("abc"), "placed": [4, 2, 1], "most_on_node": [1, 2, 1], "most_in_zone": [4, 2, 1]}
    pods = [{}, {"node": None, "t_scheduled_us": None, "outcome": "unschedulable"}, {"outcome": "preempted"}]
    nodes["node"] = list("abcd")
    priced = [{"node": node, "price": price} for node, price in zip("abcd", (1.0, 2.0, 4.0, 8.0), strict=True)]
    return small_run(pods, priced, end_us=1, timed=False, node_replicas=nodes, service_spread=spread)


@cache
def filled():
    """One core of four is taken."""
    node = {"gpu_model": "", "final_cpu_milli": 1000, "final_gpu_milli": 0, "final_pods": 1}
    run = small_run([{}], [node], end_us=1, timed=False, samples={"t_us": [0, 1], "allocated_cpu": [0.0, 0.25]})
    return changed(run, trace={"mode": "inflate"}, experiment=ENERGY)


@cache
def overloaded():
    """Two services want 100 and 900 core-seconds, and lose 20 and 30."""
    hour = {"job": ["small", "large"], "t_from_us": [0, 0], "t_to_us": [HOUR, HOUR]}
    return small_run(
        [pod(name, "a", 0, None) for name in hour["job"]],
        [{"node": "a"}],
        end_us=HOUR,
        usage={"t_us": [0, HOUR], "demand_core_s": [0.0, 1000.0]},
        service_demand=hour | {"core_s": [100.0, 900.0]},
        unserved=hour | {"core_s": [20.0, 30.0]},
        memory_kills={"t_us": [1, 2, HOUR], "cause": ["oom_kill", "eviction", "oom_kill"], "job": ["small"] * 3},
        availability={
            "job": ["small", "large", "large"],
            "t_from_us": [0, 0, HOUR // 4],
            "t_to_us": [HOUR // 2, HOUR // 4, HOUR],
            "wanted": [1, 2, 2],
            "ready": [0, 0, 1],
        },
    )


@cache
def restarted():
    """In three days, a service of two replicas is resized twice and descheduled once."""
    reasons = ["Resized", "Resized", "Descheduled"]
    pods = [pod("web", "a", at, at + 1, stopped=("evicted", why), incarnation=at) for at, why in enumerate(reasons)]
    pods += [pod("web", "a", 3, None, incarnation=3), pod("web", "a", 0, None, index=1)]
    wanted = {"job": ["web"], "t_from_us": [0], "t_to_us": [72 * HOUR], "wanted": [2], "ready": [2]}
    run = small_run(pods, [{"node": "a"}], end_us=72 * HOUR, availability=wanted)
    return changed(run, facts={"sets_requests": True})


@cache
def stuck():
    """Two runs of a CronJob and a batch job wait for hours. A third run has waited for six minutes at the end."""
    created = {"run-1": 0, "run-2": HOUR, "run-3": 4 * HOUR - HOUR // 10, "batch": 0}
    pods = [{"workload": name, "node": None, "t_create_us": at, "t_scheduled_us": None} for name, at in created.items()]
    wanted = {"job": ["web"], "t_from_us": [0], "t_to_us": [4 * HOUR], "wanted": [1], "ready": [1]}
    run = small_run([pod("web", "a", 0, None), *pods], [{"node": "a"}], end_us=4 * HOUR, availability=wanted)
    return changed(run, facts={"service_names": dict.fromkeys(("run-1", "run-2", "run-3"), "report")})


BY_HAND = [
    (stuck, "stuck_pods_worst", 2),
    (restarted, "resized_pods", 2),
    (restarted, "other_evictions", 1),
    (restarted, "restarts_worst", 3 / 2 / 3),
    (overloaded, "kills_worst", 3),
    (overloaded, "service_degraded_worst", 3600),
    (overloaded, "unserved_cpu", 5),
    (overloaded, "unserved_cpu_worst", 20),
    (overloaded, "memory_evictions", 1),
    (overloaded, "oom_kills", 2),
    (overloaded, "service_outage", 1800 + 900),
    (overloaded, "service_outage_worst", 1800),
    (overloaded, "service_degraded", 1800 + 3600),
    (scaled, "node_hours_in_use", 3 + 4 + 1),
    (scaled, "nodes_in_use_mean", 8 / 3),
    (scaled, "nodes_in_use_max", 2),
    (scaled, "capacity_hours_in_use.cpu", 3 * 4 + 4 * 8 + 1 * 16),
    (scaled, "capacity_in_use.cpu", 60 / 3),
    (scaled, "total_cost_in_use", 4 * 2 + 1 * 5),
    (scaled, "cost_in_use", 13 / 3),
    (scaled, "packing_density.cpu", 100 * (3 + 4 + 2) / 60),
    (scaled, "node_hours_provisioned", 3 + 3 + 2),
    (scaled, "nodes_provisioned", 8 / 3),
    (scaled, "capacity_hours_provisioned.cpu", 3 * 4 + 3 * 8 + 2 * 16),
    (scaled, "capacity_provisioned.cpu", 68 / 3),
    (scaled, "total_cost_provisioned", 3 * 2 + 2 * 5),
    (scaled, "cost_provisioned", 16 / 3),
    (scaled, "cost", 16),
    (scaled, "cost_per_finished_pod", 16 / 3),
    (scaled, "node_hours", 3 + 2),
    (scaled, "nodes_mean", 5 / 3),
    (scaled, "lost_pods", 4),
    (scaled, "wasted_work.cpu", 2 + 1 + 2 + 1),
    (scaled, "failed_pods", 1),
    (scaled, "evicted_pods", 2),
    (scaled, "moved_pods", 3),
    (scaled, "moved_pods_in_window", 3),
    (scaled, "waiting_jobs", 100 / 4),
    (scaled, "completed_jobs", 3),
    (scaled, "lost_jobs", 1),
    (scaled, "preferences_met", 100 * 2 / 5),
    (scaled, "untolerated_taints", 100 * 2 / 7),
    (queued, "cost_provisioned", 2),
    (due, "deadline_misses", 50),
    (due, "tardiness_mean", 2.5 * 3600 / 2),
    (queued, "makespan", 3 * 3600),
    (queued, "slowdown_mean", (1 + 3 / 2) / 2),
    (queued, "energy", 3 * 0.125),
    (queued, "job_energy", 3 * 0.025),
    (queued, "carbon", 3 * 0.125 * 0.4),
    (queued, "job_carbon", 3 * 0.025 * 0.4),
    (queued, "energy_price", 3 * 0.125 * 0.2),
    (service, "services_on_one_node", 1 / 4),
    (service, "services_in_one_zone", 3 / 4),
    (snapshot, "nodes_freed", 2),
    (snapshot, "cost_kept", 1 + 8),
    (snapshot, "pending_replicas", 2),
    (snapshot, "service_node_share", (25 + 100) / 2),
    (snapshot, "service_zone_share", 100),
    (snapshot, "services_on_one_node", 1),
    (snapshot, "services_in_one_zone", 2),
    (filled, "idle_final.cpu", 75),
    (filled, "power_final", 125),
]


@pytest.mark.parametrize(("run", "column", "expected"), BY_HAND)
def test_by_hand(run, column, expected):
    name, _, part = column.partition(".")
    assert all_metrics()[name](run())[part] == pytest.approx(expected)


def names_in(value):
    """Yield every text in some nested constants, without a metric's part."""
    if isinstance(value, str):
        yield value.partition(".")[0]
    elif isinstance(value, Mapping):
        yield from names_in(tuple(value.values()))
    elif isinstance(value, tuple):
        for inner in value:
            yield from names_in(inner)


def test_every_metric_of_a_headline_or_cost_has_a_value_by_hand():
    constants = tuple(value for module in (question, columns) for name, value in vars(module).items() if name.isupper())
    named = {*names_in(constants), "evicted_pods", "lost_pods", "moved_pods", "lost_jobs", "waiting_jobs"}
    needed = {name for name, metric in all_metrics().items() if name in named or metric.topic != "other"}
    assert {"cost_provisioned", "evicted_pods", "energy", "stranded_mean"} <= needed
    # A zero or a missing value would survive a wrong factor.
    tested = {row[1].partition(".")[0] for row in (*BY_HAND, *EXPECTED) if row[-1] > 0}
    # These need the tables of their features: see tests/unit/features/traffic and workflows, and test_costs.py.
    tested |= {"startup_mean", "workflow_completion_mean", *(metric.name for metric in traffic.METRICS)}
    assert needed - tested == set()
