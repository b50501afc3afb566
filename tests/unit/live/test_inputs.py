"""The options that supply calls, round trips and usage in a real cluster, and the refusals without them."""

import json

import pytest

from ksched.errors import InputError, PluginError
from ksched.live import prometheus
from ksched.live.inputs import Sources, providing
from ksched.live.missing_inputs import refuse_missing_inputs
from ksched.live.scheduler import Lines, LiveScheduler
from ksched.objects import parse
from ksched.runs.policies import ANY_CLUSTER, complete
from ksched.runs.policies.arguments import with_arguments
from ksched.runs.policies.reading import read_policy
from ksched.tables import NodeView, PodView
from ksched.tables.network import shown_network
from ksched.testing import make_node, make_pod, make_table
from ksched.traces.prometheus import client
from tests.live_cluster import workload
from tests.prometheus.server import http_server
from tests.unit.live.harness import in_loop, live, until
from tests.unit.live.test_history import replica

EMPTY = 200, json.dumps({"status": "success", "data": {"result": []}})
READER = """
class Reader:
    name = "Reader"

    def score(self, cycle, pod, nodes):
        {}
        return nodes.free("cpu")
"""


@pytest.mark.slow
@pytest.mark.parametrize(
    ("expression", "option", "others"),
    [
        ("nodes.usage_history('memory')", "--prometheus", ["--calls", "--round-trips"]),
        ("pod.usage_by_pod('cpu', min(pod.container_requests))", "--prometheus", []),
        ("nodes.peers(pod).latency", "--calls", ["--prometheus", "--round-trips"]),
        ("nodes.signal('carbon')", "--signals", ["--prometheus", "--calls"]),
        ("nodes.latency(nodes)", "--round-trips", ["--prometheus"]),
    ],
)
def test_a_refusal_names_the_option_that_ends_it(tmp_path, expression, option, others):
    (tmp_path / "reader.py").write_text(READER.format(expression))
    load = complete(read_policy(str(tmp_path / "reader.py")), ANY_CLUSTER, None).load_scheduler
    with pytest.raises(InputError, match=f"add {option}"):
        refuse_missing_inputs(load, "ksched scheduler", others)
    refuse_missing_inputs(load, "ksched scheduler", [option])


REJECTER = """
class Rejecter:
    name = "Rejecter"

    def plan_jobs(self, plan, jobs, nodes):
        plan.reject(jobs.deadline_s < plan.now_s)
        plan.fill(plan.order)
"""


@pytest.mark.slow
def test_a_policy_that_rejects_jobs_is_refused_before_it_meets_one(tmp_path):
    (tmp_path / "rejecter.py").write_text(REJECTER)
    load = complete(read_policy(str(tmp_path / "rejecter.py")), ANY_CLUSTER, None).load_scheduler
    with pytest.raises(InputError, match="deletes no workload of a cluster"):
        refuse_missing_inputs(load, "ksched scheduler")


def test_round_trips_alone_supply_nothing_else(tmp_path):
    (tmp_path / "trips.csv").write_text("from,to,rtt_ms\na,b,10\n")
    nodes = NodeView(make_table([make_node("a"), make_node("b")]))
    with providing(Sources(round_trips=tmp_path / "trips.csv"), print):
        assert nodes.latency(nodes)[0, 1] == 0.01
        with pytest.raises(PluginError, match="--calls"):
            nodes.peers(PodView(make_pod()))
        with pytest.raises(PluginError, match="--prometheus"):
            nodes.usage_history("cpu")


async def start(cluster, policy, attach):
    configuration = complete(read_policy(policy), ANY_CLUSTER, None).load_scheduler()
    recorders = [Lines(cluster.lines.append)]
    running = LiveScheduler(cluster.connection, configuration, print, recorders, writes=True, attach=attach)
    cluster.tasks.create_task(running.run())
    await until(lambda: running.current, "the scheduler has listed the cluster")
    return running.current


@pytest.mark.slow
@in_loop
async def test_the_queue_ranks_a_pod_by_all_calls_that_have_pods(tmp_path):
    (tmp_path / "calls.csv").write_text("caller,called,rate\na,b,1\nb,c,1\nlate,a,1\n")
    warnings = []
    with providing(Sources(calls=tmp_path / "calls.csv"), warnings.append) as attach:
        async with live() as cluster:
            for name in "abc":
                await cluster.create(make_pod(name))
            scheduler = await start(cluster, "Diktyo", attach)
            await until(lambda: len(cluster.lines) == 3, cluster.lines)
            assert [line.split()[0] for line in cluster.lines] == ["default/c", "default/b", "default/a"]
            assert sum("left out" in warning for warning in warnings) == 1

            calls = []
            scheduler.pods._on_add.insert(0, lambda pod: calls.extend(shown_network().call_graph()))  # as the queue is
            await cluster.create(make_pod("late"))
            await cluster.says("default/late")
            assert len(calls) == 3


def replica_set(name, replicas, spec, **labels):
    manifest = workload("ReplicaSet", name, replicas, spec)
    manifest["spec"]["template"]["metadata"]["labels"].update(labels)
    return parse(manifest, where=name)


@in_loop
async def test_calls_follow_services_labels_and_rollouts(tmp_path):
    (tmp_path / "calls.csv").write_text("caller,called,rate\nweb,store,50\n")
    warnings = []
    with providing(Sources(calls=tmp_path / "calls.csv"), warnings.append) as attach:
        async with live(2) as cluster:
            web = replica()
            await cluster.create(replica_set("web-5d4f7b9c6", 1, {"nodeName": "n0"}))
            await cluster.create(replica_set("db-44444", 2, {"nodeName": "n1"}))
            service = {"apiVersion": "v1", "kind": "Service", "metadata": {"name": "store"}}
            service["spec"] = {"selector": {"tier": "db"}, "ports": [{"port": 80}]}
            await cluster.create(parse(service, where="test"))
            scheduler = await start(cluster, "TrafficLocality", attach)

            def peers():
                return NodeView(scheduler.cache.table).peers(PodView(web))

            await until(lambda: len(list(scheduler.cache.table.pods())) == 3, "the pods exist")
            assert len(peers()) == 0 and "store" in warnings[-1]
            patch = {"body": {"metadata": {"labels": {"tier": "db"}}}, "content_type": "application/merge-patch+json"}
            for name in [placed.pod.name for placed in scheduler.cache.table.pods_on("n1")]:
                await cluster.connection.request("PATCH", f"/api/v1/namespaces/default/pods/{name}", **patch)
            await until(lambda: peers().replicas.tolist() == [[0, 2]], "the Service selects the relabelled pods")
            assert peers().outgoing.tolist() == [50]

            await cluster.create(replica_set("db-55555", 4, {"schedulerName": "other"}, tier="db"))
            await until(lambda: peers().wanted.tolist() == [6], "a new revision counts before it is placed")


@pytest.mark.slow
@pytest.mark.parametrize("status", [401, 503])
@in_loop
async def test_an_outage_is_logged_once_and_without_the_token(tmp_path, monkeypatch, status):
    monkeypatch.setattr(prometheus, "POLL_S", 0.01)
    monkeypatch.setattr(client, "RETRY_DELAYS_S", (0, 0))
    (tmp_path / "token").write_text("s3cret")
    access = client.Access(token_file=tmp_path / "token")
    failures = []
    lines = []

    def respond(request):
        return (failures.pop(), request.headers["Authorization"]) if failures else EMPTY

    with http_server(respond) as address, providing(Sources(address, access, history_days=0.01), lines.append):
        assert "all usage is unknown" in lines[-1]
        lines.clear()
        failures += [status] * 7
        await until(lambda: any("current again" in line for line in lines), lines)
    assert len(lines) == 2
    assert "Bearer ***; scheduling goes on" in lines[0]


def test_a_web_page_fails_at_the_start():
    with (
        http_server(lambda request: (200, "<html>")) as address,
        pytest.raises(InputError, match="web page"),
        providing(Sources(address), print),
    ):
        pass


@pytest.mark.slow
@in_loop
async def test_a_replica_starts_with_unknown_usage_while_prometheus_is_down(monkeypatch):
    monkeypatch.setattr(prometheus, "POLL_S", 0.01)
    monkeypatch.setattr(client, "RETRY_DELAYS_S", (0, 0))
    response = 503, "down"
    lines = []
    with http_server(lambda request: response) as address:
        with providing(Sources(address, history_days=0.01), lines.append):
            assert "usage is unknown until it answers" in lines[-1]
            table = make_table([make_node("a")])
            table.add_pod(PodView(make_pod(cpu="250m")), "a")
            assert set(NodeView(table).usage_history("cpu", days=0.01, unknown="request")[0]) == {250}
            response = EMPTY
            await until(lambda: "current again" in lines[-1], lines)
            assert sum("reading the usage history" in line for line in lines) == 1
        response = 401, "who are you"
        with pytest.raises(InputError, match="401"), providing(Sources(address), lines.append):
            pass


def test_arguments_reach_a_plugin_and_a_weight():
    policy = with_arguments(read_policy("default+CleanestNode"), "mine", ["signal=price", "CleanestNode.weight=7"])
    assert policy.fragment.args == {"CleanestNode": {"signal": "price"}}
    (profile,) = complete(policy, ANY_CLUSTER, None).load_scheduler().profiles
    weights = {entry.plugin.name: entry.weight for entry in profile.listed["score"]}
    assert (weights["CleanestNode"], weights["NodeResourcesFit"]) == (7, 1)
