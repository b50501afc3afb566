"""What a policy reads chooses its primary metric and its usual rival."""

import numpy as np
import pandas as pd
import pytest

import ksched

pytestmark = pytest.mark.slow

# One node runs one job at a time. In the order of arrival, `urgent` ends at 550 s; ahead of `small`, at 500 s.
JOBS = pd.DataFrame({"job": ["first", "small", "urgent"], "submit": [0, 1, 2], "run": [100, 50, 400], "cpu": 4})
DUE = JOBS.assign(deadline=[1000, 2000, 520])
BATCH = JOBS.assign(submit=0)
WORKFLOW = BATCH.assign(after=["", "", "first"])
NODE = pd.DataFrame({"name": ["a"], "cpu": 4})
NODES = pd.DataFrame({"name": ["a", "b"], "cpu": 4})
WITH_SPEEDS = NODES.assign(speed=[1, 2])
WITH_WATTS = NODES.assign(idle_watts=50, max_watts=[100, 300])
ORDER = "def plan_jobs(self, plan, jobs, nodes): plan.fill(np.argsort({}, kind='stable'))"
SCORE = "def score(self, cycle, pod, nodes): return np.where({} > 0, 100, 0)"
BY_FREE_CPU = SCORE.format("nodes.free('cpu')")
BY_DEADLINE = ORDER.format("jobs.deadline_s")


@pytest.fixture
def study(cli, tmp_path, monkeypatch):
    """Compare a policy once, and return the summary, the primary metric and the rivals."""
    monkeypatch.chdir(tmp_path)

    def compare(jobs, nodes, method, *options, policy="mine.py"):
        jobs.to_csv("jobs.csv", index=False)
        nodes.to_csv("nodes.csv", index=False)
        signals = pd.DataFrame({"time": np.arange(48) * 3600, "carbon": 300, "price": 0.2})
        signals.to_csv("signals.csv", index=False)
        (tmp_path / "mine.py").write_text(f"import numpy as np\nclass Mine:\n    name = 'Mine'\n    {method}\n")
        quick = ("--draws", "0", "-j", "1", "--no-figures", "-o", "out")
        done = cli("compare", "jobs.csv", "--nodes", "nodes.csv", "--policy", policy, *options, *quick)
        assert done.code == 0, done.err
        results = ksched.open_results("out")
        return " ".join(done.out.split()), results.experiment["primary"][0], list(results.axes["policy"][2:])

    return compare


SIGNALS = ("--signals", "signals.csv")
HOLD = "def plan_jobs(self, plan, jobs, nodes): nodes.signal('{}'); plan.fill(np.argsort(jobs.deadline_s))"
CASES = {
    "pod's deadline": (DUE, NODE, SCORE.format("np.full(len(nodes), pod.deadline_s)"), (), "deadline_misses", "edf"),
    "watts": (JOBS, WITH_WATTS, SCORE.format("nodes.max_watts"), (), "energy", "PowerAware"),
    "carbon": (JOBS, WITH_WATTS, SCORE.format("nodes.signal('carbon')"), SIGNALS, "carbon", "CleanestNode"),
    "carbon before deadlines": (DUE, WITH_WATTS, HOLD.format("carbon"), SIGNALS, "carbon", "CarbonDelay"),
    "price": (JOBS, WITH_WATTS, SCORE.format("nodes.signal('price')"), SIGNALS, "energy_price", "cheapest-electricity"),
    "price, by delay": (DUE, WITH_WATTS, HOLD.format("price"), SIGNALS, "energy_price", "price-delay"),
    "speeds": (JOBS, WITH_SPEEDS, SCORE.format("nodes.speed(pod)"), (), "job_completion_mean", "mct"),
    "batch": (BATCH, WITH_SPEEDS, ORDER.format("jobs.run_times().min(1)"), (), "makespan", "lp-rounding"),
    "workflow": (WORKFLOW, WITH_SPEEDS, ORDER.format("jobs.run_times().min(1)"), (), "makespan", "mct"),
    "named": (DUE, WITH_WATTS, BY_DEADLINE, ("--metric", "job_energy"), "job_energy", "PowerAware"),
    "named, in a stream": (JOBS, WITH_SPEEDS, ORDER.format("jobs.id"), ("--metric", "makespan"), "makespan", "mct"),
    "named, no speeds": (JOBS, NODES, BY_FREE_CPU, ("--metric", "makespan"), "makespan", "best-fit"),
    "baseline's score": (DUE, WITH_WATTS, BY_DEADLINE, ("--baseline", "PowerAware"), "deadline_misses", "edf"),
}  # fmt: skip


@pytest.mark.parametrize("case", CASES)
def test_inputs_choose_the_metric_and_the_rival(study, case):
    jobs, nodes, method, options, metric, rival = CASES[case]
    summary, *chosen = study(jobs, nodes, method, *options)
    # Energy has the baseline MostAllocated.
    has_other_baseline = "--baseline" in options or metric in ("energy", "job_energy", "carbon", "energy_price")
    added = ["default", rival] if has_other_baseline else [rival]
    if case == "workflow":
        added.insert(0, "heft")
    assert chosen[0] == metric and chosen[1][: len(added)] == added
    assert len(chosen[1]) <= len(added) + 1  # the panel may add its winner
    assert ("which decides the primary metric" in summary) == ("--metric" not in options)
    assert "no job waits" not in summary
    if case == "batch":  # 550 s of work at a total speed of 3 would take 183 s, but `urgent` alone needs 200 s
        assert "The lower bound of makespan is 3.33 min" in summary


def test_a_metric_can_be_named_as_the_summary_calls_it(study):
    summary, metric, _ = study(JOBS, WITH_WATTS, BY_FREE_CPU, *SIGNALS, "--metric", "energy cost")
    assert "energy cost" in summary
    assert metric == "energy_price"


def test_a_deadline_policy_is_judged_by_its_misses(study):
    summary, _, _ = study(DUE, NODE, BY_DEADLINE)
    assert "The policy reads deadlines, which decides" in summary
    assert "largest gain" not in summary and "outranked" not in summary
    comparison = ksched.compare(ksched.open_results("out"))
    row = comparison.row("mine", comparison.workloads[0], "tardiness_mean", "")
    assert (row["baseline"], row["value"]) == pytest.approx(((550 - 520) / 3, 0), abs=0.1)


def test_the_largest_gain_is_named_beside_a_loss(study):
    summary, _, _ = study(DUE, NODE, BY_DEADLINE, "--metric", "job_wait_mean")
    assert "The largest gain of mine is 33 pp fewer missed deadlines (0.0% against 33.3%)" in summary


def test_bookkeeping_is_no_input(study):
    """Backfilling plans with the speeds, and the record of completed jobs has their deadlines."""
    method = "reads_completed_jobs = True\n    " + ORDER.format("jobs.end_s + len(jobs.completed)")
    _, metric, _ = study(DUE, WITH_SPEEDS, method, "--rival", "none", policy="mine.py+Backfill")
    assert metric == "job_completion_mean"


@pytest.mark.parametrize(
    "method",
    [
        "def filter(self, cycle, pod, nodes): return (nodes.max_watts > 0) & (pod.name[0] != 'u')",
        "def plan_jobs(self, plan, jobs, nodes): plan.fill(np.flatnonzero(jobs.deadline_s != 520))",
    ],
)
def test_undone_work_wins_nothing(study, method):
    """The run ends before the deadline of the job that never starts."""
    summary, _, _ = study(DUE, WITH_WATTS[:1], method)
    assert "mine cannot be compared with default" in summary and "it did less work than default" in summary
    assert "largest gain" not in summary


@pytest.mark.parametrize(
    ("policy", "priorities", "is_outranked"),
    [
        ("edf", [9, 5, 0], True),
        ("edf", [9, 0, 5], False),
        ("min-min", [9, 0, 5], True),  # `urgent` goes before the shorter `small`
        ("min-min", [9, 0, 0], False),
        ("mine.py", [0, 5, 0], True),  # `small` preempts `first`, which is due earlier
        ("mine.py", [0, 0, 5], False),
    ],
)
def test_priorities_that_outrank_the_order_are_named(study, policy, priorities, is_outranked):
    summary, _, _ = study(DUE.assign(priority=priorities), NODE, BY_DEADLINE, "--rival", "none", policy=policy)
    assert ("Pod priorities outranked the order of" in summary) == is_outranked


def test_factors_alone_show_no_interference(study):
    model = "run_time={factors: {a: 1, b: 2}, label: kubernetes.io/hostname}"
    summary, metric, _ = study(JOBS, NODES, SCORE.format("nodes.speed(pod)"), "--set", model)
    assert metric == "job_completion_mean"
    assert "interference" not in summary.lower()
