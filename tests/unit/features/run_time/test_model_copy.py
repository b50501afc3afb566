"""Policies ask and read a copy of the run-time model, and the run's own model records values."""

import random

import numpy as np
import pandas as pd
import pytest

import ksched
from ksched.errors import KschedError

pytestmark = pytest.mark.slow

# Each model changes in a question, in a place that no check reaches or that is too large to check each time.
HIDDEN_STATE = """
import functools
import itertools
import random

import numpy as np


@functools.cache
def loaded(node):
    return set()


@functools.lru_cache(maxsize=2)
def fetch(function):
    pass


class Hooked:
    def pod_ended(self, pod, node):
        pass


class Cached(Hooked):
    def added_seconds(self, pod, node):
        is_warm = pod.column("function") in loaded(node.name)
        loaded(node.name).add(pod.column("function"))
        return 0 if is_warm else 5


class LeastRecent(Hooked):
    def added_seconds(self, pod, node):
        misses = fetch.cache_info().misses
        fetch(pod.column("function"))
        return 5 * (fetch.cache_info().misses - misses)


class DefaultArgument(Hooked):
    def added_seconds(self, pod, node, asked=[]):
        asked.append(pod.name)
        return len(asked)


class Generator(Hooked):
    def __init__(self):
        self.delays = (number for number in itertools.count())

    def added_seconds(self, pod, node):
        return next(self.delays)


class LateImport(Hooked):
    def added_seconds(self, pod, node):
        import helper

        helper.ASKED.append(pod.name)
        return len(helper.ASKED)


class Draws:
    def speed(self, pod, node, neighbours):
        return random.uniform(0.5, 1)

    def added_seconds(self, pod, node):
        return abs(np.random.normal())

    def pod_started(self, pod, node):
        np.random.normal()
"""
MODELS = ["Cached", "LeastRecent", "DefaultArgument", "Generator", "LateImport", "Draws"]


class Silent:
    name = "Mine"

    def score(self, cycle, pod, nodes):
        return nodes.requested("cpu") + 1000 * random.random()


class Asking(Silent):
    def score(self, cycle, pod, nodes):
        nodes.run_time(pod)
        return super().score(cycle, pod, nodes)


class SilentQueue:
    name = "Mine"

    def plan_jobs(self, plan, jobs, nodes):
        plan.fill(plan.order)


class AskingQueue(SilentQueue):
    def plan_jobs(self, plan, jobs, nodes):
        jobs.run_times()
        super().plan_jobs(plan, jobs, nodes)


def calls(seed=0, count=12):
    rng = np.random.default_rng(seed)
    columns = {"submit": rng.integers(0, 30, count), "run": rng.integers(1, 9, count), "cpu": rng.integers(1, 3, count)}
    return pd.DataFrame(
        {"job": [f"j{number}" for number in range(count)], **columns, "function": rng.choice(list("abc"), count)}
    )


def evaluate(policies, model, jobs=None, full_model=False, **keys):
    cluster = {"run_time": {"model": model if isinstance(model, str) else f"{__name__}:{model.__name__}"}}
    cluster["full_model"] = full_model
    jobs = calls() if jobs is None else jobs
    return ksched.evaluate(policies, jobs, nodes={"name": ["a", "b"], "cpu": [3, 3]}, cluster=cluster, jobs=1, **keys)


@pytest.mark.parametrize("pair", [(Silent, Asking), (SilentQueue, AskingQueue)], ids=["score", "job policy"])
@pytest.mark.parametrize(("seed", "model"), list(enumerate(MODELS)))
def test_asking_for_run_times_changes_no_table(tmp_path, seed, model, pair):
    (tmp_path / "models.py").write_text(HIDDEN_STATE)
    (tmp_path / "helper.py").write_text("ASKED = []\n")
    result = evaluate(dict(zip(("silent", "asking"), pair, strict=True)), f"{tmp_path}/models.py:{model}", calls(seed))
    silent, asking = result.results.finished
    for table in ("pods", "jobs", "run_times", "samples"):
        assert silent.arrow(table).equals(asking.arrow(table)), table
    assert silent.table("run_times").eval("run_s > work_s").any()


class Layers:
    def __init__(self):
        self.present = set()

    def missing_mb(self, function, node):
        return 0 if (function, node) in self.present else 100

    @property
    def size(self):
        return len(self.present)

    def added_seconds(self, pod, node):
        return self.missing_mb(pod.column("function"), node.name) / 50

    def pod_started(self, pod, node):
        pod.record(downloaded_mb=self.missing_mb(pod.column("function"), node.name), step="started")
        self.present.add((pod.column("function"), node.name))

    def pod_ended(self, pod, node):
        if pod.job == "j0":
            pod.record(step="ended", is_first=True)


class FewestMissing:
    name = "FewestMissing"

    def score(self, cycle, pod, nodes):
        cycle.record(size=nodes.model.size, entries=len(nodes.model.present))
        return [-nodes.model.missing_mb(pod.column("function"), name) for name in nodes.names]


def downloads(run):
    return run.pods["downloaded_mb"].sum()


SPACED = pd.DataFrame(
    {"job": [f"j{n}" for n in range(6)], "submit": range(0, 60, 10), "run": 1, "cpu": 1, "function": list("abacba")}
)


@pytest.mark.parametrize("full_model", [False, True])
def test_a_policy_reads_the_state_and_a_metric_the_records(full_model, tmp_path):
    policies = {"default": {}, "mine": FewestMissing}
    result = evaluate(policies, Layers, SPACED, metrics=[downloads], full_model=full_model, output=tmp_path)
    pods = result.table("pods", policy="mine")
    assert pods["downloaded_mb"].tolist() == [100, 100, 0, 100, 0, 0]
    assert pods["step"].tolist() == ["ended"] + ["started"] * 5
    assert pods["is_first"].isna().tolist() == [False] + [True] * 5
    assert result.table("jobs", policy="mine")["jct_s"].tolist() == [3, 3, 1, 3, 1, 1]
    seen = result.table("plugin_values", policy="mine")
    assert seen["size"].tolist() == seen["entries"].tolist() == [0, 1, 2, 2, 3, 3]
    assert result.summary(["downloads"]).loc["mine", "downloads"] == 300
    assert pd.read_parquet(tmp_path / "tables/pods")["downloaded_mb"].notna().all()
    assumptions = result.answer.assumptions
    assert assumptions.columns_read == {"mine": {"job": ("function",), "model": ("Layers",)}}
    assert not assumptions.foresight
    assert "the run-time model Layers" in " ".join(str(result.answer).split())


class KnowsEnds(Layers):
    def missing_mb(self, function, node):
        return 0

    def pod_started(self, pod, node):
        self.last_run_s = pod.column("run")


class KnowsEstimates(KnowsEnds):
    def pod_started(self, pod, node):
        self.last_run_s = pod.estimated_run_s


@pytest.mark.parametrize(("model", "kind"), [(KnowsEnds, "outcomes"), (KnowsEstimates, "exact")])
def test_a_policy_that_reads_a_model_which_knows_the_future_is_an_oracle(model, kind):
    result = evaluate({"default": {}, "mine": FewestMissing}, model, SPACED)
    assert result.answer.assumptions.foresight == {kind: ("mine",)}
    assert "which a real scheduler does not know" in " ".join(str(result.answer).split())


class SavesState:
    def added_seconds(self, pod, node):
        return pod.column("run") / 10


@pytest.mark.parametrize("pair", [(Silent, Asking), (SilentQueue, AskingQueue)], ids=["score", "job policy"])
def test_a_policy_that_asks_such_a_model_is_an_oracle_too(pair):
    result = evaluate(dict(zip(("silent", "asking"), pair, strict=True)), SavesState, calls().assign(time_limit=100))
    assert result.answer.assumptions.foresight == {"outcomes": ("asking",)}


class Lottery:
    def __init__(self):
        self.generators = {"python": random.Random(1), "numpy": np.random.default_rng(1)}
        self.draws = [random.random()] * 4

    def added_seconds(self, pod, node):
        return 0

    def peek(self):
        return random.random()

    def pod_started(self, pod, node):
        pod.record(**{f"draw{number}": draw for number, draw in enumerate(self.draws)})
        self.draws = [random.random(), np.random.random(), *(own.random() for own in self.generators.values())]


class Peeks:
    name = "Peeks"

    def score(self, cycle, pod, nodes):
        cycle.record(
            peek=nodes.model.peek(), **{f"draw{number}": draw for number, draw in enumerate(nodes.model.draws)}
        )
        return np.zeros(nodes.n)


def test_the_copy_reveals_no_draw_of_the_run():
    result = evaluate({"mine": Peeks}, Lottery, SPACED)
    names = [f"draw{number}" for number in range(4)]
    of_run = set(result.table("pods")[names].to_numpy().ravel())
    seen = set(result.table("plugin_values")[[*names, "peek"]].to_numpy().ravel())
    assert len(of_run) == 1 + 5 * 4
    assert not of_run & seen


class Clears(FewestMissing):
    def score(self, cycle, pod, nodes):
        nodes.model.present.clear()
        return super().score(cycle, pod, nodes)


def test_a_policy_that_changes_the_copy_is_refused():
    with pytest.raises(KschedError, match=r"self\.present"):
        evaluate({"mine": Clears}, Layers, SPACED)


def test_a_run_without_a_model_says_so():
    with pytest.raises(KschedError, match=r"(?s)nodes\.model.*run_time\.model"):
        ksched.evaluate({"mine": FewestMissing}, SPACED, nodes={"cpu": [3, 3]}, jobs=1)


class Overwrites(Layers):
    def pod_started(self, pod, node):
        pod.record(node="elsewhere")


def test_a_record_replaces_no_column():
    with pytest.raises(KschedError, match="records node, but the table 'pods' has such a column"):
        evaluate({"default": {}}, Overwrites, SPACED)


STARTED = []


class Lists:
    def added_seconds(self, pod, node):
        return len(STARTED)

    def pod_started(self, pod, node):
        STARTED.append(pod.job)


def test_the_copy_is_separate_even_where_the_run_uses_the_callers_objects():
    STARTED.clear()
    result = evaluate({"mine": Asking}, Lists, SPACED, isolate=False)
    assert SPACED["job"].tolist() == STARTED
    assert result.table("jobs")["jct_s"].tolist() == [1, 2, 3, 4, 5, 6]
