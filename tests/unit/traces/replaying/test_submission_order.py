"""Without arrival times, each seed draws the order of the workloads."""

from collections import Counter
from itertools import groupby

import numpy as np
import pandas as pd
import pytest

import ksched
from ksched.errors import InputError
from ksched.experiments.file import SEED
from ksched.experiments.inline import Inputs
from ksched.experiments.inspection.manifests.dump_format import import_dump
from ksched.experiments.study.planner import StudyPlanner
from ksched.report.analysis.diagnosis import fingerprint, seed_variation
from ksched.report.data.results import RunTables
from ksched.report.statistics.signed_ranks import typical_change
from ksched.runs.replay_options import ReplayOptions, make_replay
from ksched.traces import from_jobs
from ksched.traces.replaying.submission_order import drawn_ranks
from tests.clusters.dumps import HOST, REQUIRED, Dump

SHUFFLE = {"order": "shuffle"}


def table(nodes=1, **columns):
    jobs = {"job": list("cab"), "submit": 0, "duration": 60, "cpu": 4, "mem_gb": 1} | columns
    return from_jobs(pd.DataFrame(jobs), pd.DataFrame({"name": list("xyz"[:nodes]), "cpu": 4, "mem_gb": 16}))


def arrivals(trace, seed, **keys):
    options = ReplayOptions(**SHUFFLE | keys).resolved(trace.manifest.replay_mode, where="test")
    return list(make_replay(trace, options, seed))


def resolved(trace, own, **keys):
    """Return the order and the number of seeds of a comparison."""
    keys = {"defaults": "auto", "trace": Inputs().trace(trace) | own, "axes": {"policy": ["best-fit"]}} | keys
    plan = StudyPlanner(Inputs().experiment(keys | {"name": "orders"}, "test")).plan()
    (order,) = {spec.config["replay"].get("order") for spec in plan.selected}
    return order, len(plan.experiment.axis_values[SEED])


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    dump = Dump()
    nodes = dump.pool("n", 2)
    dump.daemon_set("agent", nodes)
    elsewhere = {"matchExpressions": [{"key": HOST, "operator": "NotIn", "values": ["n-1"]}]}
    dump.deployment("web", ["n-0"] * 2, affinity={"nodeAffinity": {REQUIRED: {"nodeSelectorTerms": [elsewhere]}}})
    dump.stateful_set("db", nodes * 6)
    dump.stateful_set("local", nodes, key=HOST)
    dump.pod("pinned", "n-0", nodeSelector={HOST: "n-0"})
    for pod in dump.every("Pod"):
        if pod["metadata"]["name"] == "db-0":
            pod["metadata"]["creationTimestamp"] = "2026-03-02T00:00:00Z"
    return import_dump([dump.write(tmp_path_factory.mktemp("dump"))])


def test_all_orders_are_equally_likely():
    trace = table()
    counts = Counter(tuple(drawn_ranks(trace, seed)) for seed in range(600))
    # Each count is binomial, with a standard deviation of 9.1.
    assert list(counts.values()) == pytest.approx([100] * 6, abs=30)


def test_only_equal_times_are_shuffled():
    trace = table(submit=[0, 0, 1])
    assert {"".join(one.workload for one in arrivals(trace, seed)) for seed in range(8)} == {"cab", "acb"}


def test_the_pods_of_a_job_stay_together():
    trace = table(replicas=3)
    for seed in range(4):
        names = [one.workload for one in arrivals(trace, seed, mode="snapshot")]
        assert [len(list(pods)) for _, pods in groupby(names)] == [3, 3, 3]


def test_pinned_pods_go_first_and_ordinals_ascend(cluster):
    last = set()
    for seed in range(8):
        names = [one.objects[0].name for one in arrivals(cluster, seed)]
        assert set(names[:3]) == {"local-0", "local-1", "pinned"}
        assert [name for name in names if name.startswith("db")] == [f"db-{number}" for number in range(12)]
        last.add(names[-1])
    assert last == {"db-11", "web-7c9-1"}


@pytest.mark.parametrize("keys", [{"mode": "inflate", "order": "given"}, {"order": "fgd-atc23"}, {"start": "recorded"}])
def test_an_order_that_cannot_be_followed_is_refused(keys):
    with pytest.raises(InputError, match="order"):
        ReplayOptions(**SHUFFLE | keys).resolved("timestamp", where="test")


@pytest.mark.slow
@pytest.mark.parametrize(
    ("own", "keys", "expected"),
    [
        ({}, {}, ("shuffle", 9)),
        ({"replicates": {"draws": 4}}, {}, ("shuffle", 4)),
        ({"replicates": {"draws": 1}}, {}, ("shuffle", 1)),
        ({"replicates": {"draws": 0}}, {}, (None, 1)),
        ({}, {"seed": 5}, (None, 1)),
        ({"replay": {"order": "given"}}, {}, (None, 9)),
        ({}, {"defaults": "fixed", "axes": {"seed": [1, 2]}}, (None, 2)),
    ],
)
def test_defaults_for_jobs_that_arrive_at_once(own, keys, expected):
    assert resolved(table(), own, **keys) == expected


@pytest.mark.slow
def test_arrival_times_fix_the_order_but_ages_do_not(cluster):
    assert resolved(table(submit=[0, 0, 1]), {}) == (None, 9)
    assert resolved(cluster, {}) == ("shuffle", 9)


@pytest.mark.slow
def test_policies_share_an_order_that_respects_priorities_and_dependencies():
    trace = table(job=list("abcd"), priority=[0, 0, 0, 9], depends_on=["b", None, None, None])
    result = ksched.evaluate(["default", "fcfs"], trace, replay=SHUFFLE, seed=range(6), jobs=1, progress=False)
    pods = result.table("pods").sort_values("t_scheduled_us")
    orders = pods.groupby(["policy", "seed"])["workload"].agg("".join)
    assert set(orders["default"]) == {"dbca", "dcba"}
    assert orders["default"].str.replace("d", "").equals(orders["fcfs"].str.replace("d", ""))


@pytest.mark.slow
@pytest.mark.parametrize("mode", ["timestamp", "snapshot"])
def test_the_report_finds_that_seeds_vary_the_order(mode):
    result = ksched.evaluate("default", table(), replay=SHUFFLE | {"mode": mode}, seed=range(3), jobs=1, progress=False)
    assert seed_variation([fingerprint(RunTables(run)) for run in result.results.finished]) == ["arrival order"]


class Heads:
    name = "Heads"

    def score(self, cycle, pod, nodes):
        return (cycle.random(nodes.name_ranks) % 101).astype(np.int64)


class Tails(Heads):
    """Equally good: its name only gives it other random numbers."""

    name = "Tails"


def false_verdict_rate(seeds):
    """Replay both twins in some orders, and test their mean waits on random sets of nine of these orders."""
    trace = table(3, job=list("abcdefghijkl"), cpu=[1, 2, 3] * 4, duration=range(20, 224, 17))
    policies = {"heads": Heads, "tails": Tails}
    result = ksched.evaluate(policies, trace, replay=SHUFFLE, seed=range(seeds), jobs=1, progress=False)
    waits = result.table("replicas").groupby(["policy", "seed"])["wait_s"].mean()
    pool = waits.unstack("policy").to_numpy()
    assert np.mean(pool[:, 0] != pool[:, 1]) > 0.5
    rng = np.random.default_rng(0)
    return np.mean([typical_change(*rng.choice(pool, 9, replace=False).T).p < 0.05 for _ in range(20 * seeds)])


@pytest.mark.slow
def test_equal_policies_rarely_get_a_verdict():
    assert false_verdict_rate(24) <= 0.05
