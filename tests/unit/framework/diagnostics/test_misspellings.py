"""A misspelt hook is refused when its plugin is loaded, and a helper is not."""

import pytest

import ksched
from ksched.errors import InputError
from ksched.framework.configure.registry import of_class
from ksched.framework.diagnostics.mistakes import check_methods
from ksched.testing import ask, make_node, make_pod
from ksched_plugins.packing.best_fit import BestFit
from ksched_plugins.queues.fifo import Fifo


class Filters:
    name = "Mine"

    def filter(self, cycle, pod, nodes):
        return None


class Scores(Filters):
    def score(self, cycle, pod, nodes):
        return nodes.free("cpu")


def subclass(base, *lines):
    namespace = {"Base": base}
    exec("\n    ".join(["class Mine(Base):", "name = 'Mine'", *lines]), namespace)
    namespace["Mine"].__module__ = __name__
    return namespace["Mine"]


@pytest.mark.parametrize(
    ("base", "written", "meant"),
    [
        (Filters, "scores(self, cycle, pod, nodes)", "score(self, cycle, pod, nodes)"),
        (Filters, "scores(self, c, p, n, verbose=False)", "score("),
        (Filters, "Score(self)", "score("),
        (Filters, "socre(self, state, pod, nodes)", "score("),
        (Filters, "prefilter(self, cycle, pod)", "pre_filter("),
        (Filters, "pre_fliter(self, _cycle, _pod)", "pre_filter("),
        (Filters, "plan_job(self, plan, jobs, nodes)", "plan_jobs("),
        (Scores, "normalise_scores(self, cycle, pod, scores)", "normalize_score("),
        (Scores, "filters(self, cycle, pod, nodes)", "filter("),
        (BestFit, "scores(self, cycle, pod, nodes)", "score("),
        (Fifo, "planJobs(self, plan, jobs, nodes)", "plan_jobs("),
        (Fifo, "ranks(self, pod, ran_s)", "rank(self, pod, ran_s)"),
        (Fifo, "rnak(self, pod, ran_s)", "rank("),
    ],
)
def test_a_misspelt_hook_is_refused_with_its_spelling(base, written, meant):
    with pytest.raises(InputError, match="is never called") as raised:
        of_class(subclass(base, f"def {written}: ..."))
    assert f"write def {meant}" in raised.value.hint


def test_a_static_method_is_checked_too():
    with pytest.raises(InputError, match="did you mean score"):
        of_class(subclass(Filters, "@staticmethod", "def scores(cycle, pod, nodes): ..."))


def test_a_strategy_is_checked_against_the_hooks_of_the_descheduler():
    strategy = subclass(object, "def deschedule(self, nodes, cycle): ...", "def balanse(self, nodes, cycle): ...")
    with pytest.raises(InputError, match="did you mean balance"):
        check_methods(strategy, "Mine", is_strategy=True)


@pytest.mark.parametrize(
    "lines",
    [
        ["def scores(self): ..."],
        ["def skip(self): ..."],
        ["def store(self, key, value, now): ..."],
        ["def filter_by(self, cycle, pod, nodes): ..."],
        ["def _scores(self, cycle, pod, nodes): ..."],
        ["def balances(self, nodes, cycle): ..."],
        ["scores = [1, 2]"],
        ["def scores(self, cycle, pod, nodes): ...", "def score(self, cycle, pod, nodes): ..."],
        ["def scores(self, cycle, pod, nodes): ...", "def filter(self, *given): return self.scores(*given) > 0"],
        ["def reserves(self, cycle, pod, node): ...", "total = property(lambda self: self.reserves(1, 2, 3))"],
    ],
    ids=lambda lines: lines[0],
)
def test_a_helper_is_accepted(lines):
    assert of_class(subclass(Filters, *lines)).name == "Mine"


SOURCE = """
class Mine:
    name = "Mine"
    def filter(self, cycle, pod, nodes): ...
    def scores(self, cycle, pod, nodes): ...
"""
JOBS = [{"submit": at, "run": 20, "cpu": 1} for at in range(12)]
NODES = [{"name": name, "cpu": 4} for name in "ab"]


@pytest.mark.parametrize(
    "call",
    [
        lambda: ksched.evaluate(["mine.py"], JOBS, nodes=NODES),
        lambda: ksched.capacity(["mine.py"], JOBS, nodes=NODES, target="job_wait_mean<=10s"),
        lambda: ksched.check_plugin("mine.py:Mine"),
        lambda: ksched.load_configuration({"profiles": [{"plugins": {"filter": {"enabled": [{"name": "mine.py"}]}}}]}),
        lambda: ask(subclass(Filters, "def scores(self, cycle, pod, nodes): ...")(), make_pod(), [make_node("a")]),
    ],
    ids=["evaluate", "capacity", "check_plugin", "load_configuration", "ask"],
)
def test_each_entry_point_refuses_before_a_run(tmp_path, monkeypatch, call):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "mine.py").write_text(SOURCE)
    with pytest.raises(InputError, match="did you mean score"):
        call()
