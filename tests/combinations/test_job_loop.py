"""Under job policies, the table loop gives the tables of the full model, and shows the policies the same."""

import gc
from random import Random
from unittest.mock import patch

import pytest

from ksched.framework import Framework
from ksched.framework.jobs import filling, room
from ksched.framework.jobs.store import Job
from ksched.runs import drivers
from ksched.runs.direct.loop.table_jobs import TableJobs
from ksched.runs.simulation import Simulation

from .ingredients import add_ingredients
from .paths import differences, run
from .test_table_loop import LOOPED, draw_tables, plain_tables, plan_run

POLICIES = '''
import numpy as np
from ksched_plugins.queues.job_order import JobOrder


class Shortest:
    name = "Shortest"

    def plan_jobs(self, plan, jobs, nodes):
        plan.fill(np.argsort(jobs.estimate_s, kind="stable"))


class Fickle:
    """Its order changes with each call, so it notices one call more or less."""

    name = "Fickle"
    calls = 0

    def plan_jobs(self, plan, jobs, nodes):
        self.calls += 1
        order = np.random.default_rng(self.calls).permutation(len(jobs))
        plan.fill(order, head_of_line=self.calls % 3 == 0)
        plan.wake_at(plan.now_s + 500 if plan.waiting.any() and self.calls < 300 else np.inf)


class Witness:
    """Records all that it can see."""

    name = "Witness"
    COLUMNS = (
        "id name priority submit_s size min_size pods max_size shape stalled ran_s service done_s user owner model "
        "running deadline_s requested_s estimate_s left_s end_s gpus changed pods_per_node graph_index"
    )

    def plan_jobs(self, plan, jobs, nodes):
        seen = {name: getattr(jobs, name).tolist() for name in self.COLUMNS.split()}
        seen["weight"] = jobs.column("weight").tolist()
        seen["users"] = jobs.groups("user")[0]
        seen["nodes"] = [jobs.nodes(row).tolist() for row in range(len(jobs))]
        seen["pods"] = [[(pod.key, pod.uid, pod.node_name) for pod in jobs.members(row)] for row in range(len(jobs))]
        seen["run_times"] = jobs.run_times().tolist()
        seen["free"] = [nodes.free("cpu").tolist(), nodes.devices.free.tolist(), plan.free.tolist()]
        seen["on_node"] = jobs.on_node(0).tolist()
        plan.record(seen=str(seen))
        plan.fill(np.arange(len(jobs)))


class Picky:
    """Holds some jobs until the next round, and names the nodes of others."""

    name = "Picky"

    def plan_jobs(self, plan, jobs, nodes):
        if plan.waiting.any() and plan.now_s < 4000 and not plan.new_round(50):
            plan.hold((jobs.id % 4 == 1) & ~jobs.running, "not its round")
        for row in np.flatnonzero(plan.waiting):
            if not plan.start(row, among=np.arange(len(nodes)) % 2 == jobs.id[row] % 2):
                plan.start(row)


class Clean:
    name = "Clean"

    def plan_jobs(self, plan, jobs, nodes):
        if plan.now_s > 1000 or nodes.signal("carbon")[0] < 250:
            plan.fill(plan.order)


class Widest(JobOrder):
    name = "Widest"

    def rank(self, pod, ran_s):
        return -pod.request("cpu")
'''
ORDERS = [["Fifo"], ["ShortestJobFirst"], ["EarliestDeadlineFirst"], ["WFP3"], ["DominantResourceFairness"]]
ORDERS += [[f"policies.py:{name}"] for name in ("Shortest", "Fickle", "Witness", "Picky", "Clean", "Widest")]
BACKFILLING = [["Backfill"], ["ShortestJobFirst", "Backfill"], ["policies.py:Shortest", "Backfill"]]
SCORES = [{"FirstFit": 1}, {"FirstFit": 1}, {"BestFit": 1}, None]


def draw_job_tables(rng):
    tables = draw_tables(rng)
    tables["nodes"] = tables["nodes"][: rng.choice([1, 5, 5, 5])]
    rng.shuffle(tables["nodes"])
    has_limits = rng.random() < 0.6
    has_gangs = rng.random() < 0.6
    for job in tables["jobs"]:
        if has_gangs:
            job["pods"] = rng.choice([1, 1, 2, 3])
            job["gang_min"] = rng.choice([1, job["pods"], job["pods"]])
        if has_limits:
            job["time_limit_s"] = max(job["run_s"], 1) * rng.choice([0.5, 1, 1, 2, 10])
    return tables


def draw_run(seed, folder):
    rng = Random(seed)
    tables = draw_job_tables(rng)
    plugins = rng.choice(ORDERS if seed % 2 else BACKFILLING)
    policy = {"plugins": plugins, "args": {}}
    if plugins[0] in ("Fifo", "ShortestJobFirst"):
        policy["args"][plugins[0]] = {"headOfLine": rng.random() < 0.5}
    if "Backfill" in plugins:
        policy["args"]["Backfill"] = {"reservations": rng.choice([1, 1, 1, 1, 0, 2, None])}
    if score := rng.choice(SCORES):
        policy["score"] = score
    replay = {"expand": rng.choice(["workloads", "pods"]), "decisions": rng.choice(["none", "none", "none", "all"])}
    replay["estimates"] = rng.choice(["run-time", {"spread": 2}])
    if "time_limit_s" in tables["jobs"][0] and rng.random() < 0.7:
        replay["estimates"] = "requested"
    if rng.random() < 0.2:
        replay["unfit_jobs"] = "wait"
    folder.mkdir()
    (folder / "policies.py").write_text(POLICIES)
    keys = add_ingredients(rng, tables, replay, folder) if seed % 4 > 1 else {}
    return plan_run(folder, tables, policy, seed=seed, replay=replay, **keys)


@pytest.fixture(autouse=True)
def few_samples():
    """Leave most jobs unobserved, as in a long replay."""
    with patch.object(drivers, "SAMPLES", 4), patch("ksched.runs.recording.plugin_effects._MIN_PODS", 2):
        yield


@pytest.mark.slow
@pytest.mark.parametrize("seeds", [range(30), pytest.param(range(30, 400), marks=pytest.mark.release)], ids=str)
def test_the_loop_gives_the_tables_of_the_full_model(seeds, tmp_path, monkeypatch):
    reasons = []
    for seed in seeds:
        spec = draw_run(seed, tmp_path / str(seed))
        with monkeypatch.context() as large:
            if seed % 3 == 0:  # as with many kinds, nodes and jobs
                large.setattr(room, "_SPARE_KINDS", -20)
                large.setattr(room, "_FEW_NODES", 1)
                large.setattr(filling, "_FEW_JOBS", 2)
            output = run(spec)
        assert list(differences(spec, output)) == [], seed
        reasons.append(output.path_reason)
    assert reasons.count(LOOPED) > 0.9 * len(seeds), set(reasons)


@pytest.mark.slow
@pytest.mark.parametrize("plugin", ["Fifo", "ShortestJobFirst", "Backfill", "policies.py:Shortest"])
def test_first_fit_needs_neither_pods_nor_scheduling_cycles(plugin, tmp_path):
    tables = plain_tables()
    tables["jobs"] = [
        {
            "job": f"job-{n}",
            "submit_s": n,
            "run_s": 3 + n % 5,
            "cpu_milli": 500,
            "pods": 1 + n % 6,
            "gang_min": 1 + n % 6,
        }
        for n in range(300)
    ]
    tmp_path.joinpath("policies.py").write_text(POLICIES)
    spec = plan_run(tmp_path, tables, {"plugins": [plugin], "score": {"FirstFit": 1}})
    with (
        patch.object(TableJobs, "pod", autospec=True, side_effect=TableJobs.pod) as built,
        patch.object(Framework, "choose", autospec=True, side_effect=Framework.choose) as chosen,
    ):
        output = run(spec)
    pods = output.tables["pods"]
    assert output.path_reason == LOOPED
    assert (len(pods), pods["node"].null_count) == (1050, 0)
    assert chosen.call_count < 20 and built.call_count < 250


@pytest.mark.slow
@pytest.mark.parametrize("plain", ["", "table-loop"])
def test_an_ended_job_is_freed_without_a_garbage_collection(plain, tmp_path, monkeypatch):
    monkeypatch.setenv("KSCHED_PLAIN", plain)
    tables = plain_tables()
    tables["jobs"] = [{"job": f"job-{n}", "submit_s": n, "run_s": 3, "cpu_milli": 500} for n in range(100)]
    kept = []
    output = Simulation.output

    def count_jobs(*arguments, **keywords):
        kept.append(sum(type(obj) is Job for obj in gc.get_objects()))
        return output(*arguments, **keywords)

    monkeypatch.setattr(Simulation, "output", count_jobs)
    run(plan_run(tmp_path, tables, {"plugins": ["Fifo"]}))
    assert len(kept) == 1 and kept[0] < 10
