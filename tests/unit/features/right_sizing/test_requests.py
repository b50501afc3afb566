"""The extension point that sets requests. ``replay`` requires equal tables from both paths."""

import math

import pytest

import ksched
from ksched.errors import InputError, PluginError
from ksched.framework.extensions.requests import ask_requests
from ksched.framework.plugin_record import read_plugin
from ksched.objects import Pod
from ksched.tables import PodView
from tests.policies import configuration_of
from tests.unit.features.usage.traces import GIB, Replica, replay, trace_of, values

CONTAINERS = [
    {"name": "app", "resources": {"requests": {"cpu": "3"}, "limits": {"cpu": "4"}}},
    {"name": "proxy", "resources": {"requests": {"cpu": "1"}}},
]
POD = PodView(Pod.model_validate({"metadata": {"name": "web"}, "spec": {"containers": CONTAINERS}}))


def answering(answer):
    class Fixed:
        name = "Fixed"

        def set_requests(self, pod):
            return answer

    return ask_requests(read_plugin(Fixed()), POD)


@pytest.mark.parametrize(
    ("answer", "sizes"),
    [
        (None, {}),
        ({"cpu": math.nan, "memory": None}, {}),
        ({"cpu": 4000, "memory": 0}, {}),
        ({"cpu": 1000.5}, {("app", "cpu"): 750, ("proxy", "cpu"): 251}),
        ({"cpu": 8000}, {("app", "cpu"): 6000, ("proxy", "cpu"): 2000}),
        ({"memory": GIB}, {("app", "memory"): GIB}),
        ({"proxy": {"cpu": 0}}, {("proxy", "cpu"): 0}),
    ],
)
def test_an_answer_is_divided_among_containers(answer, sizes):
    assert answering(answer) == sizes


@pytest.mark.parametrize("answer", [5, {"cpu": -1}, {"cpu": math.inf}, {"cpu": "1"}, {"mem": 1}, {"ap": {"cpu": 1}}])
def test_an_invalid_answer_names_the_line(answer):
    with pytest.raises(PluginError, match=r"set_requests \(test_requests.py:\d+\) returned"):
        answering(answer)


class Unchanged:
    name = "Unchanged"

    def set_requests(self, pod):
        return pod.requests


class Impatient:
    name = "Impatient"
    replace_every_s = 400

    def set_requests(self, pod):
        return {"cpu": pod.usage_history("cpu")[-1]}

    def replace_pods(self, workload):
        return [pod for pod in workload.pods if pod.request("cpu") == 1000]

    def reserve(self, cycle, pod, node_name):
        cycle.record(is_guaranteed=pod.pod.status.qos_class == "Guaranteed", limit=pod.limit("cpu"))


@pytest.mark.slow
@pytest.mark.parametrize("expand", ["pods", "workloads"])
def test_the_given_requests_give_the_baselines_tables(expand):
    usage = {0: (1, 1), 100: (3, 5)}
    trace = trace_of(*(Replica(name, usage, run=run) for name, run in zip("abc", (None, 500, None), strict=True)))
    own, base = (replay(trace, one, replay={"expand": expand}).results.finished[0] for one in (Unchanged, "default"))
    assert base.counts["memory_kills"]
    for name in base.counts.keys() - {"plugin_effects"}:
        assert own.arrow(name).to_pylist() == base.arrow(name).to_pylist(), name


@pytest.mark.slow
@pytest.mark.parametrize("expand", ["pods", "workloads"])
def test_a_replacement_gets_new_requests_and_is_counted(expand):
    trace = trace_of(Replica("web", {0: (0.25, 1)}, cpu_limit=1, memory_limit=1), Replica("unmeasured", submit=1))
    result = replay(trace, Impatient, replay={"expand": expand})
    run = result.results.finished[0]
    pods = run.table("pods")
    assert pods["cpu_milli"].tolist() == [1000, 1000, 250]
    assert (pods["reason"][0], pods["t_create_us"][2]) == ("Resized", 400e6)
    assert values(result, "evicted_pods") == [1]
    assert run.table("plugin_effects").iloc[-1][["decisions", "lowered", "replaced"]].tolist() == [2, 1, 1]
    assert run.table("plugin_values")[["is_guaranteed", "limit"]].to_numpy().tolist() == [[1, 1000], [0, 0], [0, 1000]]


@pytest.mark.slow
def test_drawn_demand_follows_the_given_requests():
    result = replay(trace_of(Replica("web", cpu=2)), "Overcommit", usage={"cpu": {"share": 0.5}})
    assert result.results.finished[0].table("usage")["demand_core_s"].sum() == pytest.approx(1000)


@pytest.mark.slow
def test_a_replay_without_times_is_refused():
    with pytest.raises(InputError, match="Overcommit sets requests"):
        ksched.evaluate("Overcommit", trace_of(Replica("web")), replay={"mode": "snapshot"}, defaults="fixed")


@pytest.mark.slow
@pytest.mark.parametrize(("available", "times_s"), [(2, []), (1, [400, 800]), (0, [400, 400])])
def test_a_disruption_budget_holds_up_replacements(available, times_s):
    budget = {"apiVersion": "policy/v1", "kind": "PodDisruptionBudget", "metadata": {"name": "all"}}
    budget["spec"] = {"selector": {}, "minAvailable": available}
    trace = trace_of(*[Replica("web", {0: (0.25, 1)})] * 2, objects=[budget])
    cluster = {"preset": "realistic"}  # otherwise a successor is ready at once, and renews the budget
    result = ksched.evaluate(
        {"p": Impatient}, trace, usage={}, cluster=cluster, defaults="fixed", jobs=1, progress=False
    )
    pods = result.results.finished[0].table("pods")
    assert (pods["t_create_us"][2:] // 10**6).tolist() == times_s


def cores_of(plugin, pod):
    return plugin.set_requests(pod)["cpu"]


class Roomy:
    name = "Roomy"

    def set_requests(self, pod):
        return {"cpu": pod.request("cpu") / 1000}

    def score(self, cycle, pod, nodes):
        return 100 * (nodes.allocatable("cpu") > 2000 * cores_of(self, pod))


@pytest.mark.slow
def test_a_hook_that_the_score_calls_too_sets_the_requests():
    jobs = [{"submit": 0, "run": 100, "cpu": 4}] * 2
    result = ksched.evaluate({"default": {}, "mine": Roomy}, jobs, nodes=[{"cpu": 4}], jobs=1, progress=False)
    assert result.summary(["job_wait_mean"])["job_wait_mean"][["default", "mine"]].tolist() == [50, 0]


class OnlyReplaces:
    name = "OnlyReplaces"

    def replace_pods(self, workload):
        return []


def test_a_plugin_that_only_replaces_pods_is_told_what_it_lacks():
    with pytest.raises(InputError, match=r"add def set_requests\(self, pod\)"):
        configuration_of({"plugins": [f"{__name__}:OnlyReplaces"]})
