"""The modelled scheduler over the api of a cluster: what it writes, and what it survives."""

from __future__ import annotations

import asyncio
from functools import wraps

from ksched.framework import load_configuration
from ksched.live.events import Events
from ksched.live.leadership import Leadership
from ksched.objects import ObjectMeta
from ksched.objects.apis.scheduling import PriorityClass
from ksched.objects.core.storage import PersistentVolumeClaim, StorageClass
from ksched.testing import make_node, make_pod

from .harness import live, until


def in_loop(test):
    @wraps(test)
    def run(*args):
        asyncio.run(test(*args))

    return run


@in_loop
async def test_a_pod_is_bound_and_events_tell_of_it() -> None:
    async with live(nodes=3) as here:
        scheduler = here.schedule(writes=True)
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
        here.schedule(writes=True)
        await here.create(make_pod("first", cpu=2))
        await here.says("default/first -> n0")
        await here.create(make_pod("second", cpu=2))
        await here.says("default/second waits: 0/1 nodes are available: 1 Insufficient cpu")
        await until(
            lambda: ("PUT", "/api/v1/namespaces/default/pods/second/status") in here.connection.requests, "status"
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
        here.schedule(writes=False)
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
        here.schedule(writes=False)
        volume = {"name": "data", "persistentVolumeClaim": {"claimName": "data"}}
        await here.create(make_pod("stateful", volumes=[volume]))
        await here.says("default/stateful -> n0")


@in_loop
async def test_the_cluster_may_change_while_the_connection_is_cut() -> None:
    async with live(nodes=1, cpu="2") as here:
        here.schedule(writes=True)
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
        scheduler = here.schedule(writes=True)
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
        scheduler = here.schedule(writes=True)
        await until(lambda: scheduler.pods.synced, "the scheduler knows the cluster")
        await here.create(make_pod("taken", node_name="n0"))
        await until(lambda: scheduler.pods.store, "the pod is known")
        assert here.lines == []
        assert scheduler.cache.table.n == 1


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
        here.schedule(writes=True, configuration=load_configuration({"profiles": [{"plugins": plugins}]}))
        for name, seconds, outcome in (("long", "500", "-> n0"), ("longer", "900", "waits"), ("short", "5", "-> n0")):
            await here.create(make_pod(name, cpu=2, annotations={"ksched.dev/estimated-run-s": seconds}))
            await here.says(f"default/{name} {outcome}")
        assert "nodeName" not in (await here.pod("longer"))["spec"]
