"""What plugins see of other pods is what the queue and the nodes hold at that moment."""

from __future__ import annotations

import math
import random

import numpy as np
import pytest

from ksched import start_trace
from ksched.errors import PluginError
from ksched.framework import Cycle, SchedulingQueue
from ksched.framework.cycle import NodeLocalCycle
from ksched.framework.queue_view import OtherPodsView
from ksched.objects.wellknown import ESTIMATED_RUN, REQUESTED_RUN, USER_LABEL
from ksched.sim import SECOND
from ksched.tables import PodView
from ksched.tables.factories import make_table
from ksched.testing import Cluster, make_node, make_pod
from tests.unit.experiments.small import S, make_trace


def asked(name="asked", **fields):
    return PodView(make_pod(name, **fields))


def view_of(queue, table=None):
    view = OtherPodsView(table if table is not None else make_table([make_node("a")]))
    view.queue = queue
    return view


def cycle_of(view, pod=None, now=0):
    return Cycle(view._table, pod or asked(), now, 0, pods=view)


def names(pods):
    return [pod.name for pod in pods.pods]


def test_the_queue_as_columns():
    queue = SchedulingQueue(lambda pod, queued_at: (-pod.priority, queued_at))
    queue.add(asked("first", cpu=2, gpu_milli=2000, priority=5), 0)
    queue.add(asked("low", cpu="500m", labels={USER_LABEL: "ann"}, annotations={REQUESTED_RUN: "60"}), 1 * SECOND)
    queue.add(asked("high", memory="1Gi", priority=3), 2 * SECOND)
    taken = queue.pop()
    seen = cycle_of(view_of(queue), taken.pod, 5 * SECOND).queue
    assert names(seen) == ["high", "low"]
    assert len(seen) == 2
    assert seen.request("cpu").tolist() == [0, 500]
    assert seen.request("memory").tolist() == [2**30, 0]
    assert seen.priority.tolist() == [3, 0]
    assert seen.waited_s.tolist() == [3, 4]
    assert seen.attempts.tolist() == [0, 0]
    assert seen.place.tolist() == ["active", "active"]
    assert seen.user.tolist() == ["", "ann"]
    assert math.isnan(seen.requested_run_s[0])
    assert seen.requested_run_s[1] == 60
    assert np.isnan(seen.estimated_run_s).all()
    queue.requeue(taken, 5 * SECOND, plugins=frozenset({"Fit"}))
    later = cycle_of(view_of(queue), now=6 * SECOND).queue
    assert list(zip(names(later), later.place, later.attempts, strict=True)) == [
        ("high", "active", 0),
        ("low", "active", 0),
        ("first", "unschedulable", 1),
    ]
    assert later.gpu_milli.tolist() == [0, 0, 2000]
    assert names(seen) == ["high", "low"], "what a plugin holds stays as it was"


def test_columns_cannot_be_written_to():
    queue = SchedulingQueue(lambda pod, queued_at: queued_at)
    queue.add(asked("a", cpu=1), 0)
    with pytest.raises(ValueError, match="read-only"):
        cycle_of(view_of(queue)).queue.request("cpu")[0] = 7


def test_a_pod_that_waits_does_not_see_itself():
    queue = SchedulingQueue(lambda pod, queued_at: queued_at)
    pods = [asked(name) for name in "abc"]
    for pod in pods:
        queue.add(pod, 0)
    view = view_of(queue)
    assert names(cycle_of(view, pods[1]).queue) == ["a", "c"]
    assert names(cycle_of(view, pods[0]).queue) == ["b", "c"]


@pytest.mark.slow
def test_what_is_kept_between_reads_is_what_a_fresh_look_gives():
    chance = random.Random(3)
    queue = SchedulingQueue(
        lambda pod, queued_at: (-pod.priority, queued_at),
        pre_enqueue=lambda pod: None,
    )
    kept, flying, number = view_of(queue), [], 0
    for step in range(600):
        now = step * SECOND // 2
        match chance.randrange(6):
            case 0 | 1:
                number += 1
                queue.add(asked(f"p{number}", cpu=chance.randrange(9), priority=chance.randrange(3)), now)
            case 2:
                queue.flush(now)
                if (popped := queue.pop()) is not None:
                    flying.append(popped)
            case 3 if flying:
                plugins = frozenset({"Fit"}) if chance.random() < 0.5 else frozenset()
                queue.requeue(flying.pop(chance.randrange(len(flying))), now, plugins=plugins)
            case 4 if len(queue):
                queue.delete(chance.choice([queued.pod.uid for _, queued in queue.waiting()]))
            case 5 if len(queue):
                old = chance.choice([queued.pod for _, queued in queue.waiting()])
                queue.update(PodView(make_pod(old.name, cpu=chance.randrange(9))), now, may_help=chance.random() < 0.5)
        if chance.random() < 0.7:
            seen, fresh = cycle_of(kept, now=now).queue, cycle_of(view_of(queue), now=now).queue
            assert seen.pods == fresh.pods
            for column in ("attempts", "place", "waited_s", "priority"):
                assert getattr(seen, column).tolist() == getattr(fresh, column).tolist()
            assert seen.request("cpu").tolist() == fresh.request("cpu").tolist()


def test_reading_again_makes_nothing_new_while_nothing_changed():
    queue = SchedulingQueue(lambda pod, queued_at: queued_at)
    for i in range(4):
        queue.add(asked(f"p{i}", cpu=i), 0)
    view = view_of(queue, make_table([make_node("a")], [(make_pod("on", cpu=1), "a")]))
    first = cycle_of(view).queue
    asked_for = first.request("cpu")
    assert cycle_of(view).queue is first
    assert cycle_of(view, now=SECOND).queue.request("cpu") is asked_for
    queue.pop()
    assert cycle_of(view).queue.request("cpu").base is asked_for.base
    assert cycle_of(view).running is cycle_of(view).running


def test_pods_on_nodes_as_columns():
    cluster = Cluster(2)
    cluster.apply([make_pod(f"p{i}", cpu=2, annotations={ESTIMATED_RUN: "40"}) for i in range(3)])
    cluster.run(SECOND * 30)
    framework = cluster.scheduler.frameworks["default-scheduler"]
    running = framework.new_cycle(asked(), now=cluster.kernel.now).running
    nodes = framework.new_cycle(asked()).cluster.names
    on = dict(zip(names(running), nodes[running.rows].tolist(), strict=True))
    assert on == {pod.name: pod.spec.node_name for pod in cluster.pods().values()}
    assert running.ran_s.tolist() == [30, 30, 30]
    assert running.estimated_left_s.tolist() == [10, 10, 10]
    assert running.request("cpu").tolist() == [2000] * 3
    before = cluster.scheduler.cache.table
    with before.fork(quiet=True):
        before.remove_pod(running.pods[0].uid)
        assert len(framework.new_cycle(asked()).running) == 2
    assert len(framework.new_cycle(asked()).running) == 3


class Watching:
    """Notes the queue at every point that has a cycle."""

    name = "Watching"

    def __init__(self):
        self.seen = {}

    def note(self, point, cycle):
        self.seen.setdefault(point, []).append((len(cycle.queue), len(cycle.running)))

    def pre_filter(self, cycle, pod):
        self.note("pre_filter", cycle)

    def filter(self, cycle, pod, nodes):
        self.note("filter", cycle)

    def score(self, cycle, pod, nodes):
        self.note("score", cycle)
        return np.zeros(len(nodes), dtype=np.int64)

    def reserve(self, cycle, pod, node_name):
        self.note("reserve", cycle)

    def unreserve(self, cycle, pod, node_name):
        pass

    def permit(self, cycle, pod, node_name):
        self.note("permit", cycle)

    def pre_bind(self, cycle, pod, node_name):
        self.note("pre_bind", cycle)

    def post_bind(self, cycle, pod, node_name):
        self.note("post_bind", cycle)


def test_the_queue_is_there_at_every_point_with_a_cycle():
    cluster = Cluster(0, plugins=[Watching])
    cluster.apply([make_pod(f"p{i}", cpu=1) for i in range(3)])
    cluster.run(SECOND)
    cluster.apply(make_node("a"))
    cluster.run(20 * SECOND)
    seen = cluster.scheduler.frameworks["default-scheduler"].plugins["Watching"].seen
    assert set(seen) == {"pre_filter", "filter", "score", "reserve", "permit", "pre_bind", "post_bind"}
    assert seen["filter"] == seen["reserve"] == [(2, 0), (1, 1), (0, 2)]
    assert seen["permit"] == [(2, 1), (1, 2), (0, 3)]


def test_node_local_plugins_are_refused():
    for name in ("queue", "running"):
        with pytest.raises(PluginError, match=f"reads cycle.{name}"):
            getattr(NodeLocalCycle("Mine"), name)


@pytest.mark.slow
def test_explanations_and_what_ifs_see_the_queue_and_change_nothing(tmp_path):
    class Longest:
        name = "Longest"

        def filter(self, cycle, pod, nodes):
            ahead = f"{len(cycle.queue)} wait, {len(cycle.running)} run"
            return {ahead: np.ones(len(nodes), dtype=np.bool_)}

    make_trace(tmp_path, [{"workload_id": i, "run_us": 100 * S} for i in range(6)], [{"cpu_milli": 2e3}])
    session = start_trace(tmp_path / "trace", replay={"mode": "timestamp"}).run_to(decision=2)
    before = session.pending
    assert set(session.what_if(plugin=Longest).rejections().reason) == {"3 wait, 2 run", "Insufficient cpu"}
    assert session.pending.equals(before)
