"""The modelled scheduler over the api of a cluster: what it writes, and what it survives."""

from __future__ import annotations

import asyncio

import pytest

from ksched.cluster.apiserver.errors import ApiError
from ksched.framework import Status, load_configuration
from ksched.live.events import Events
from ksched.live.leadership import Leadership
from ksched.objects import ObjectMeta, parse
from ksched.objects.apis.pod_groups import gang_of
from ksched.objects.apis.scheduling import PriorityClass
from ksched.objects.core.storage import PersistentVolumeClaim, StorageClass
from ksched.objects.gpu import GPU_MILLI
from ksched.objects.wellknown import QUEUE_LABEL, USER_LABEL
from ksched.tables import PodView
from ksched.testing import make_node, make_pod
from ksched.units import SECOND
from tests.live_cluster import workload

from .harness import in_loop, live, until


@in_loop
async def test_a_pod_is_bound_and_events_tell_of_it() -> None:
    async with live(nodes=3) as here:
        scheduler = await here.schedule(writes=True)
        events = Events(here.connection)
        scheduler.recorders.append(events)
        here.tasks.create_task(events.run())
        await here.create(make_pod("web", cpu=1))
        await here.says("default/web -> n")
        pod = await here.pod("web")
        assert pod["spec"]["nodeName"] in here.lines[0]
        events = "/api/v1/namespaces/default/events"
        await until(
            lambda: ("POST", "/apis/events.k8s.io/v1/namespaces/default/events") in here.connection.requests, ""
        )
        (event,) = (await here.connection.request("GET", events))["items"]
        assert (event["reason"], event["type"]) == ("Scheduled", "Normal")


@in_loop
async def test_a_pod_that_fits_nowhere_is_told_why_and_makes_room() -> None:
    async with live(cpu="2") as here:
        await here.schedule(writes=True)
        await here.create(make_pod("first", cpu=2))
        await here.says("default/first -> n0")
        await here.create(make_pod("second", cpu=2))
        await here.says("default/second waits: 0/1 nodes are available: 1 Insufficient cpu")
        await until(
            lambda: ("PATCH", "/api/v1/namespaces/default/pods/second/status") in here.connection.requests, "status"
        )
        (condition,) = (await here.pod("second"))["status"]["conditions"]
        assert (condition["type"], condition["status"]) == ("PodScheduled", "False")
        assert condition["reason"] == "Unschedulable"
        assert condition["lastTransitionTime"]
        await here.create(PriorityClass(metadata=ObjectMeta(name="high"), value=10))
        await here.create(make_pod("important", cpu=2, priorityClassName="high"))
        await here.says("default/first is preempted on n0 by default/important")
        await here.says("default/important -> n0")


@in_loop
async def test_a_rehearsal_writes_nothing_and_goes_on_as_if_it_had() -> None:
    async with live(cpu="2") as here:
        await here.create(PriorityClass(metadata=ObjectMeta(name="high"), value=10))
        await here.create(make_pod("first", cpu=2))
        written = list(here.connection.requests)
        await here.schedule(writes=False)
        await here.says("default/first -> n0")
        await here.create(make_pod("important", cpu=1, priorityClassName="high"))
        await here.says("default/first is preempted on n0 by default/important")
        await here.says("default/important -> n0")
        await here.create(make_pod("third", cpu=1))
        await here.says("default/third -> n0")
        assert len(here.connection.requests) == len(written) + 2
        assert "nodeName" not in (await here.pod("first"))["spec"]


@in_loop
async def test_a_rehearsal_does_not_wait_for_volumes_that_nobody_provisions() -> None:
    storage = {"metadata": {"name": "later"}, "provisioner": "p", "volumeBindingMode": "WaitForFirstConsumer"}
    request = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
    claim = {"metadata": {"name": "data", "namespace": "default"}, "spec": {**request, "storageClassName": "later"}}
    async with live() as here:
        await here.create(StorageClass.model_validate(storage))
        await here.create(PersistentVolumeClaim.model_validate(claim))
        await here.schedule(writes=False)
        volume = {"name": "data", "persistentVolumeClaim": {"claimName": "data"}}
        await here.create(make_pod("stateful", volumes=[volume]))
        await here.says("default/stateful -> n0")


@in_loop
async def test_the_cluster_may_change_while_the_connection_is_cut() -> None:
    async with live(nodes=1, cpu="2") as here:
        await here.schedule(writes=True)
        await here.create(make_pod("first", cpu=2))
        await here.says("default/first -> n0")
        here.connection.is_cut = True
        await asyncio.sleep(0.1)
        here.cluster.client.create(make_node("n1"))
        here.cluster.client.create(make_pod("second", cpu=2))
        await asyncio.sleep(0.1)
        here.connection.is_cut = False
        await here.says("default/second -> n1")


@in_loop
async def test_history_that_is_gone_is_listed_again() -> None:
    async with live(nodes=2, cpu="2") as here:
        scheduler = await here.schedule(writes=True)
        await here.create(make_pod("first", cpu=2))
        await here.says("default/first -> n")
        here.connection.forgets = True
        await asyncio.sleep(0.1)
        await here.connection.request("DELETE", "/api/v1/namespaces/default/pods/first", {"gracePeriodSeconds": 0})
        await here.connection.request("DELETE", "/api/v1/nodes/n0")
        await until(lambda: scheduler.cache.table.n == 1 and not scheduler.pods.store, "both are gone")
        here.connection.forgets = False
        await here.create(make_pod("second", cpu=2))
        await here.says("default/second -> n1")


@in_loop
async def test_a_pod_bound_by_another_is_left_alone() -> None:
    async with live() as here:
        scheduler = await here.schedule(writes=True)
        await until(lambda: scheduler.pods.synced, "the scheduler knows the cluster")
        await here.create(make_pod("taken", node_name="n0"))
        await until(lambda: scheduler.pods.store, "the pod is known")
        assert here.lines == []
        assert scheduler.cache.table.n == 1


@pytest.mark.slow
@in_loop
async def test_one_instance_leads_and_the_next_follows_at_once() -> None:
    async with live() as here:
        first, second = (Leadership(here.connection, here.warnings.append, "kube-system", "ksched") for _ in range(2))
        await first.acquire()
        waiting = here.tasks.create_task(second.acquire())
        await asyncio.sleep(0.1)
        assert not waiting.done()
        assert here.warnings[-1] == f"{first.identity} holds the lease kube-system/ksched"
        await first.release()
        await waiting
        path = "/apis/coordination.k8s.io/v1/namespaces/kube-system/leases/ksched"
        spec = (await here.connection.request("GET", path))["spec"]
        assert spec["holderIdentity"] == second.identity
        assert spec["leaseTransitions"] == 1


@in_loop
async def test_a_job_policy_holds_and_preempts_jobs() -> None:
    plugins = {"multiPoint": {"enabled": [{"name": "ShortestRemainingTime"}]}}
    async with live(cpu="2") as here:
        await here.schedule(writes=True, configuration=load_configuration({"profiles": [{"plugins": plugins}]}))
        for name, seconds, outcome in (("long", "500", "-> n0"), ("longer", "900", "waits"), ("short", "5", "-> n0")):
            await here.create(make_pod(name, cpu=2, annotations={"ksched.dev/estimated-run-s": seconds}))
            await here.says(f"default/{name} {outcome}")
        assert "nodeName" not in (await here.pod("longer"))["spec"]


@in_loop
async def test_a_move_without_bind_writes_nothing() -> None:
    async with live(2) as here:
        await here.schedule()
        await here.create(parse(workload("ReplicaSet", "web", 2)))
        await until(lambda: len(here.lines) == 2, "both pods are bound")
        here.connection.requests.clear()
        await here.schedule(writes=False, configuration=with_plugin("Consolidate", {"budget": 100}))
        await here.says("is evicted from n0 by Consolidate: moves to n1")
        assert here.connection.requests == []


def with_plugin(name: str, args: dict | None = None):
    profile = {"plugins": {"multiPoint": {"enabled": [{"name": name}]}}}
    return load_configuration(
        {"profiles": [profile | ({"pluginConfig": [{"name": name, "args": args}]} if args else {})]}
    )


@in_loop
async def test_a_binding_whose_response_is_lost_counts_as_done() -> None:
    async with live() as here:
        await here.schedule()
        here.connection.unanswered.append(("POST", "/api/v1/namespaces/default/pods/web/binding"))
        await here.create(make_pod("web", cpu=1))
        await here.says("default/web")
        assert here.lines == ["default/web -> n0: the only feasible node"]


@in_loop
async def test_a_refused_binding_is_a_scheduler_error() -> None:
    async with live() as here:
        await here.schedule()
        here.connection.refusals["POST", "binding"] = ApiError(403, "Forbidden", "not today")
        await here.create(make_pod("web", cpu=1))
        assert await here.reason("web") == ("SchedulerError", "binding failed: Forbidden (403): not today")


@in_loop
async def test_a_forbidden_kind_is_reported_and_read_once_it_is_allowed(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("ksched.live.watches._RECHECK_S", 0.01)
    async with live() as here:
        await here.create(StorageClass.model_validate({"metadata": {"name": "fast"}, "provisioner": "p"}))
        here.connection.refusals["GET", "storageclasses"] = ApiError(403, "Forbidden", "not you")
        scheduler = await here.schedule()
        await here.create(make_pod("web", cpu=1))
        await here.says("default/web -> n0")
        assert here.warnings == ["scheduling as if there were no storageclasses; grant list and watch: not you"]
        here.connection.refusals.clear()
        await until(lambda: scheduler.objects.list(StorageClass), "the class is known")


@in_loop
async def test_running_members_of_a_gang_do_not_count_as_succeeded() -> None:
    gang = {"ksched.dev/gang": "train", "ksched.dev/gang-min": "2"}
    async with live() as here:
        scheduler = await here.schedule(configuration=with_plugin("Coscheduling"))
        for name in ("a", "b"):
            await here.create(make_pod(name, cpu=1, annotations=gang))
        await here.says("default/a -> n0")
        await here.says("default/b -> n0")
        assert scheduler.objects.gangs.succeeded(PodView(make_pod("a", annotations=gang))) == 0


class InVersion:
    """A connection to a cluster that serves PodGroups in one ``version``."""

    def __init__(self, inside, version):
        self.inside, self.version = inside, version
        self.listed = None

    def _path(self, path):
        if not path.startswith("/apis/scheduling.k8s.io/") or path.split("/")[3] == "v1":
            return path
        if path.split("/")[3] != self.version:
            raise ApiError(404, "NotFound", "the server could not find the requested resource")
        return path.replace(self.version, "v1alpha2")

    async def request(self, method, path, *more, **named):
        path = self._path(path)
        if path.endswith("/v1alpha2"):
            return {"resources": [{"name": "podgroups"}, {"name": "workloads"}]}
        if method == "GET" and path.endswith("/podgroups"):
            self.listed = self.version
        return await self.inside.request(method, path, *more, **named)

    def watch(self, path, query):
        return self.inside.watch(self._path(path), query)


@pytest.mark.parametrize(("first", "later"), [("v1beta1", "v1beta1"), ("v1alpha2", "v1alpha3"), ("none", "v1beta1")])
@in_loop
async def test_pod_groups_are_read_and_written_in_the_version_that_is_served(monkeypatch, first, later) -> None:
    monkeypatch.setattr("ksched.live.watches._REFUSED_PAUSE_S", 0.01)
    monkeypatch.setattr("ksched.live.watches._RECHECK_S", 0.01)
    async with live() as here:
        inside = here.connection
        await here.create(gang_of("g", 2))
        here.connection = served = InVersion(inside, first)
        await here.schedule(configuration=with_plugin("GangScheduling"))
        assert any("does not serve" in line for line in here.warnings) == (first == "none")
        served.version = later
        inside.forgets = True  # an upgrade ends the watches
        await until(lambda: served.listed == later, "the groups are listed")
        inside.forgets = False
        for name in "ab":
            await here.create(make_pod(name, schedulingGroup={"podGroupName": "g"}))
        await here.says("default/b -> n0")
        await until(lambda: any(path.endswith("/g/status") for _, path in inside.requests), "the group is reported")


@in_loop
async def test_a_pod_group_keeps_its_bound_members_after_a_restart() -> None:
    group = {"apiVersion": "scheduling.k8s.io/v1alpha2", "kind": "PodGroup", "metadata": {"name": "g"}}
    async with live() as here:
        await here.create(parse(group | {"spec": {"schedulingPolicy": {"gang": {"minCount": 2}}}}))
        await here.create(make_pod("bound", node_name="n0", schedulingGroup={"podGroupName": "g"}))
        await here.schedule(configuration=with_plugin("GangScheduling"))
        await here.create(make_pod("replacement", schedulingGroup={"podGroupName": "g"}))
        await here.says("default/replacement -> n0")


@in_loop
async def test_pods_are_queued_in_order_of_arrival_after_a_restart() -> None:
    async with live(cpu="1") as here:
        await here.create(make_pod("z-older", cpu=1))
        here.cluster.run(here.cluster.kernel.now + 2 * SECOND)
        await here.create(make_pod("a-newer", cpu=1))
        await here.schedule()
        await here.says("default/a-newer waits")
        await here.says("default/z-older -> n0")


@in_loop
async def test_kueue_charges_the_pods_that_ran_before_a_restart() -> None:
    quota = {"resourceGroups": [{"flavors": [{"resources": [{"name": "cpu", "nominalQuota": 2}]}]}]}
    configuration = with_plugin("Kueue", {"localQueues": {"*": "all"}, "clusterQueues": {"all": quota}})
    async with live(cpu="8") as here:
        await here.schedule(configuration=configuration)
        await here.create(make_pod("first", cpu=2, labels={QUEUE_LABEL: "team"}))
        await here.says("default/first -> n0")
        await here.schedule(configuration=configuration)
        await here.create(make_pod("second", cpu=1, labels={QUEUE_LABEL: "team"}))
        await here.says("default/second waits: Kueue: ClusterQueue all has too little free quota of cpu")
        await here.connection.request("DELETE", "/api/v1/namespaces/default/pods/first", {"gracePeriodSeconds": 0})
        await here.says("default/second -> n0")


@in_loop
async def test_kueue_holds_the_quota_of_a_pod_group_for_a_replacement() -> None:
    quota = {"resourceGroups": [{"flavors": [{"resources": [{"name": "cpu", "nominalQuota": 2}]}]}]}
    labels = {"kueue.x-k8s.io/queue-name": "all"}
    group = {"kueue.x-k8s.io/pod-group-name": "g", "kueue.x-k8s.io/pod-group-total-count": "2"}
    async with live(cpu="8") as here:
        await here.schedule(configuration=with_plugin("Kueue", {"clusterQueues": {"all": quota}}))
        for name in ("kept", "lost"):
            await here.create(make_pod(name, cpu=1, labels=labels, annotations=group))
        await here.says("default/lost -> n0")
        await here.create(make_pod("other", cpu=1, labels=labels))
        await here.says("default/other waits")
        await here.connection.request("DELETE", "/api/v1/namespaces/default/pods/lost", {"gracePeriodSeconds": 0})
        await here.create(make_pod("replacement", cpu=1, labels=labels, annotations=group))
        await here.says("default/replacement -> n0")


@in_loop
async def test_fair_share_charges_the_pods_that_ran_before_a_restart() -> None:
    async with live(cpu="2") as here:
        await here.create(make_pod("running", cpu=1, labels={USER_LABEL: "ann"}, node_name="n0"))
        await here.create(make_pod("blocking", cpu=1, node_name="n0"))
        await here.schedule(configuration=with_plugin("FairShare"))
        for user in ("ann", "bob"):
            await here.create(make_pod(user, cpu=1, labels={USER_LABEL: user}))
            await here.says(f"default/{user} waits")
        await here.connection.request("DELETE", "/api/v1/namespaces/default/pods/blocking", {"gracePeriodSeconds": 0})
        await here.says("default/bob -> n0")


@in_loop
async def test_gpu_shares_are_read_back_after_a_restart() -> None:
    async with live(nodes=0) as here:
        await here.create(make_node("n0", gpus=2))
        for name, milli in (("first", 600), ("second", 700)):
            await here.schedule(configuration=with_plugin("GpuShare"))
            container = {"name": "c", "image": "x", "resources": {"limits": {GPU_MILLI: str(milli)}}}
            await here.create(make_pod(name, containers=[container]))
            await here.says(f"default/{name} -> n0")
        scheduler = await here.schedule(configuration=with_plugin("GpuShare"))
        assert scheduler.cache.table.devices.free_on(0) == [400, 300]


@pytest.mark.parametrize(("connection", "bound"), [({}, 3), ({"qps": 0.01, "burst": 2}, 2)])
@in_loop
async def test_writes_are_limited_only_if_the_profile_says_so(connection: dict, bound: int) -> None:
    async with live() as here:
        for name in "abc":
            await here.create(make_pod(name, cpu=1))
        await here.schedule(configuration=load_configuration({"clientConnection": connection}))
        await until(lambda: len(here.lines) == bound, here.lines)
        await asyncio.sleep(0.1)
        assert sum(path.endswith("/binding") for _, path in here.connection.requests) == bound


class Restless:
    """Keeps the active queue busy: each attempt of a pod that fits nowhere activates the other one."""

    name = "Restless"

    def pre_filter(self, cycle, pod):
        if pod.name.startswith("restless"):
            cycle.activate([other.uid for other in cycle.queue.pods])
            return Status.unschedulable("not yet")
        return None


@in_loop
async def test_a_queue_that_is_never_empty_does_not_hold_back_bindings() -> None:
    async with live() as here:
        scheduler = await here.schedule(configuration=with_plugin(f"{__name__}:Restless"))
        for name in ("restless-1", "restless-2", "web"):
            await here.create(make_pod(name))
        await here.says("default/web -> n0")
        assert here.running.current is scheduler
