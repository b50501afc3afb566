"""An exception fails one pod of the live scheduler, at every extension point."""

from __future__ import annotations

import re

import numpy as np
import pytest

from ksched.cluster.scheduler.event_handlers import EventHandlers
from ksched.errors import PluginError
from ksched.framework import Action, ClusterEvent, EventToRegister, Status, load_configuration
from ksched.live.observer import Observer
from ksched.live.scheduler import Lines
from ksched.objects import parse
from ksched.testing import Cluster, make_node, make_pod

from .harness import in_loop, live, until


def check(pod, hook: str) -> None:
    if pod.plain_annotations.get("fails") == hook:
        raise ValueError("odd pod")


class Fragile:
    """Raises in the hook that a pod's annotation names."""

    name = "Fragile"

    def __init__(self) -> None:
        self.reserved: set[str] = set()

    def pre_enqueue(self, pod):
        check(pod, "pre_enqueue")

    def queue_sort_key(self, pod, queued_at):
        check(pod, "queue_sort_key")
        return pod.plain_annotations.get("key", queued_at)

    def events_to_register(self):
        return [EventToRegister(ClusterEvent("Node", Action.ADD), lambda pod, old, new: check(pod, "hint"))]

    def pre_filter(self, cycle, pod):
        check(pod, "pre_filter")

    def filter(self, cycle, pod, nodes):
        check(pod, "filter")
        if pod.plain_annotations.get("fails") == "result":
            return "all of them"
        return nodes.names == pod.plain_annotations["node"] if "node" in pod.plain_annotations else None

    def post_filter(self, cycle, pod, helper):
        check(pod, "post_filter")
        return Status.unschedulable()

    def score(self, cycle, pod, nodes):
        check(pod, "score")
        return np.zeros(len(nodes))

    def reserve(self, cycle, pod, node_name):
        self.reserved.add(pod.name)
        check(pod, "reserve")

    def unreserve(self, cycle, pod, node_name):
        self.reserved.discard(pod.name)
        raise ValueError("always")

    def permit(self, cycle, pod, node_name):
        check(pod, "permit")

    def pre_bind(self, cycle, pod, node_name):
        check(pod, "pre_bind")
        if pod.plain_annotations.get("fails") == "callback":
            cycle.api.patch(pod.pod, lambda stored: stored, lambda result, error: check(pod, "callback"))
            return Status.wait(0)
        return None

    def bind(self, cycle, pod, node_name, handle):
        check(pod, "bind")
        handle.bind(pod, node_name)
        check(pod, "after_bind")

    def post_bind(self, cycle, pod, node_name):
        check(pod, "post_bind")

    def pod_gone(self, pod, now):
        check(pod, "pod_gone")

    def pod_ended(self, pod, node_name, phase):
        check(pod, "pod_ended")

    def placement_feasible(self, cycle, group, progress):
        if progress.scheduled:
            check(group.pods[0], "placement_feasible")


class FragileJobs:
    name = "FragileJobs"

    def plan_jobs(self, plan, jobs, nodes):
        for row in range(len(jobs)):
            check(jobs.pod(row), "plan_jobs")
        plan.fill(np.arange(len(jobs)))


def configuration(*others: str):
    enabled = [{"name": name} for name in (f"{__name__}:Fragile", *others)]
    disabled = [{"name": "PrioritySort"}, {"name": "DefaultBinder"}]
    return load_configuration({"profiles": [{"plugins": {"multiPoint": {"enabled": enabled, "disabled": disabled}}}]})


def assert_not_rebuilt(here, scheduler) -> None:
    assert here.running.current is scheduler, here.warnings


@pytest.mark.parametrize(
    "hook",
    "pre_enqueue queue_sort_key pre_filter filter result score reserve permit pre_bind callback bind".split(),  # noqa: SIM905
)
@in_loop
async def test_the_pod_gets_a_scheduler_error_and_its_capacity_stays_free(hook: str) -> None:
    async with live(nodes=2, cpu="2") as here:
        scheduler = await here.schedule(configuration=configuration())
        await here.create(make_pod("odd", cpu=2, annotations={"fails": hook}))
        reason, message = await here.reason("odd")
        assert reason == "SchedulerError"
        assert ("filter returned str" if hook == "result" else "ValueError: odd pod") in message
        for name in "ab":
            await here.create(make_pod(name, cpu=2))
            await here.says(f"default/{name} -> n")
        assert scheduler.frameworks["default-scheduler"].plugins["Fragile"].reserved == {"a", "b"}
        assert_not_rebuilt(here, scheduler)


@pytest.mark.parametrize("hook", ["after_bind", "post_bind", "pod_gone", "pod_ended"])
@in_loop
async def test_an_exception_after_the_binding_is_only_logged(hook: str) -> None:
    async with live() as here:
        scheduler = await here.schedule(configuration=configuration())
        await here.create(make_pod("odd", annotations={"fails": hook}))
        await here.says("default/odd -> n0")
        await here.connection.request("DELETE", "/api/v1/namespaces/default/pods/odd", {"gracePeriodSeconds": 0})
        await until(lambda: here.warnings, "a warning")
        assert len(here.lines) == 1
        assert "for pod default/odd raised ValueError: odd pod" in here.warnings[0]
        assert_not_rebuilt(here, scheduler)


@pytest.mark.parametrize("hook", ["post_filter", "hint"])
@in_loop
async def test_an_unschedulable_pod_is_still_retried(hook: str) -> None:
    async with live() as here:
        scheduler = await here.schedule(configuration=configuration())
        await here.create(make_pod("odd", annotations={"fails": hook, "node": "new"}))
        assert (await here.reason("odd"))[0] == "Unschedulable"
        await here.create(make_node("new"))
        if hook == "hint":
            await here.says("default/odd -> new")
        assert "ValueError: odd pod" in here.warnings[0]
        assert_not_rebuilt(here, scheduler)


@in_loop
async def test_sort_keys_that_cannot_be_compared_count_as_equal() -> None:
    async with live() as here:
        await here.create(make_pod("number"))
        await here.create(make_pod("text", annotations={"key": "first"}))
        scheduler = await here.schedule(configuration=configuration())
        await here.says("default/number -> n0")
        await here.says("default/text -> n0")
        assert_not_rebuilt(here, scheduler)


@in_loop
async def test_a_group_whose_trial_raises_keeps_nothing_reserved() -> None:
    group = {"apiVersion": "scheduling.k8s.io/v1alpha2", "kind": "PodGroup", "metadata": {"name": "g"}}
    async with live(cpu="2") as here:
        await here.create(parse(group | {"spec": {"schedulingPolicy": {"gang": {"minCount": 2}}}}))
        scheduler = await here.schedule(configuration=configuration("GangScheduling"))
        for name in "ab":
            fails = {"fails": "placement_feasible"}
            await here.create(make_pod(name, cpu=1, annotations=fails, schedulingGroup={"podGroupName": "g"}))
        assert (await here.reason("b"))[0] == "SchedulerError"
        await here.create(make_pod("plain", cpu=2))
        await here.says("default/plain -> n0")
        assert scheduler.frameworks["default-scheduler"].plugins["Fragile"].reserved == {"plain"}
        assert_not_rebuilt(here, scheduler)


@pytest.mark.parametrize("odd", [{"fails": "plan_jobs"}, {"fails": "score"}])
@in_loop
async def test_under_a_job_policy_only_the_job_that_causes_an_exception_waits(odd: dict[str, str]) -> None:
    async with live(nodes=2, cpu="8") as here:
        for number in range(9):
            await here.create(make_pod(f"p{number}", cpu=1, annotations=odd if number in (2, 7) else {}))
        scheduler = await here.schedule(configuration=configuration(f"{__name__}:FragileJobs"))
        await here.create(make_pod("late", cpu=1))
        for name in ("p0", "p1", "p3", "p4", "p5", "p6", "p8", "late"):
            await here.says(f"default/{name} -> n")
        for name in ("p2", "p7"):
            await here.says(f"default/{name} waits: plugin Fragile")
            assert (await here.reason(name))[0] == "SchedulerError"
        assert_not_rebuilt(here, scheduler)


class RejectingOdd:
    name = "RejectingOdd"

    def plan_jobs(self, plan, jobs, nodes):
        for row in range(len(jobs)):
            if jobs.pod(row).name == "odd":
                plan.reject(row)
        plan.fill(plan.order)


@in_loop
async def test_a_rejection_deletes_nothing_and_its_pod_says_why() -> None:
    async with live(cpu="8") as here:
        await here.schedule(configuration=configuration(f"{__name__}:RejectingOdd"))
        await here.create(make_pod("odd", cpu=1))
        await here.create(make_pod("plain", cpu=1))
        await here.says("default/plain -> n")
        await here.says("default/odd waits: plugin RejectingOdd calls plan.reject")
        assert (await here.reason("odd"))[0] == "SchedulerError"


@in_loop
async def test_an_object_that_breaks_the_cache_is_set_aside_by_a_new_scheduler(monkeypatch: pytest.MonkeyPatch) -> None:
    pod_added = EventHandlers.pod_added

    def breaking(handlers, pod):
        if "breaks" in pod.metadata.annotations:
            raise OverflowError("unforeseen")
        pod_added(handlers, pod)

    monkeypatch.setattr(EventHandlers, "pod_added", breaking)
    async with live(cpu="2") as here:
        await here.schedule()
        await here.create(make_pod("odd", cpu=1, annotations={"breaks": "it"}, node_name="n0"))
        await here.create(make_pod("large", cpu=2))
        await here.create(make_pod("small", cpu=1))
        await here.says("default/small -> n0")
        await here.says("default/large waits: 0/1 nodes are available: 1 Insufficient cpu")
        assert here.warnings[0].startswith("rebuilding the scheduler after OverflowError: unforeseen")
        assert here.warnings[1:] == ["Pod default/odd is counted by its requests alone: OverflowError: unforeseen"]


class Broken(Observer):
    """Raises at every notification."""

    def __getattribute__(self, name):
        raise BrokenPipeError(name)


@in_loop
async def test_an_observer_that_raises_stops_neither_the_scheduler_nor_other_observers() -> None:
    async with live(cpu="2") as here:
        after = []
        scheduler = await here.schedule(observers=[Broken(), Lines(after.append)])
        await here.create(make_pod("small", cpu=1))
        await here.create(make_pod("large", cpu=2))
        await until(lambda: len(after) == 2, after)
        assert sorted(line.split(":")[0] for line in after) == ["default/large waits", "default/small -> n0"]
        assert_not_rebuilt(here, scheduler)
        lost = {re.search(r"lost after BrokenPipeError: (\w+)", warning)[1] for warning in here.warnings}
        assert lost == {"attach", "enqueued", "decided", "scheduled", "failed"}


@in_loop
async def test_each_rebuild_is_logged_and_counted() -> None:
    registry = pytest.importorskip("prometheus_client").CollectorRegistry()
    from ksched.live.metrics import RebuildMetric

    def fail():
        raise OverflowError("unforeseen")

    async with live() as here:
        await here.schedule(observers=[RebuildMetric(registry)])
        assert registry.get_sample_value("ksched_rebuilds_total") == 0
        for number in (1, 2):
            scheduler = here.running.current
            scheduler.on_decision.append(lambda decision: fail())
            await here.create(make_pod(f"p{number}"))
            await until(lambda old=scheduler: here.running.current not in (None, old), "a new scheduler")
            await here.says(f"default/p{number} -> n0")
        assert [warning.rpartition("; ")[2] for warning in here.warnings] == ["rebuild 1", "rebuild 2"]
        assert registry.get_sample_value("ksched_rebuilds_total") == 2


def test_a_simulation_still_ends() -> None:
    cluster = Cluster(nodes=2, profile=configuration())
    cluster.apply(make_pod("odd", annotations={"fails": "score"}))
    with pytest.raises(PluginError, match="score for pod default/odd raised ValueError"):
        cluster.until("odd is Running")
