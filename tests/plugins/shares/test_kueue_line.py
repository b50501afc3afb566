"""A line that is kept by shape decides as one that visits every workload does, at a cost that ignores the backlog."""

from __future__ import annotations

import sys
from collections import defaultdict
from random import Random

import pytest

from ksched_plugins.shares import admission as admission_module
from ksched_plugins.shares.admission import Admission
from ksched_plugins.shares.kueue_line import Line, order_of
from ksched_plugins.shares.quota import ClusterQueue, Cohort, Quota, Workload


class PlainLine:
    """The definition of a line: a list of untried workloads, and one of parked ones. It skips no cycle."""

    def __init__(self, queue, node_demand):
        self.queue = queue
        self.preemptor = None
        self.node_demand = node_demand
        self.untried = []
        self.parked = []
        self.failed_shapes = set()
        self.is_retry_due = False

    def shape(self, workload):
        return workload.priority, frozenset(workload.requests.items()), self.node_demand(workload)

    def add(self, workload):
        self.untried = sorted([*self.untried, workload], key=order_of)

    def discard(self, workload):
        for workloads in (self.untried, self.parked):
            if workload in workloads:
                workloads.remove(workload)

    def retry(self):
        self.failed_shapes.clear()
        self.is_retry_due = True

    def first(self):
        is_preempting = self.untried[:1] == [self.preemptor] and not self.queue.strict
        if self.is_retry_due and not is_preempting:
            self.untried = sorted(self.parked + self.untried, key=order_of)
            self.parked = []
            self.failed_shapes.clear()
            self.is_retry_due = False
        while self.untried and self.shape(self.untried[0]) in self.failed_shapes:
            self.park_head()
        if not self.untried:
            return None
        head = self.untried[0]
        is_blocked = self.queue.strict and any(order_of(other) < order_of(head) for other in self.parked)
        return None if is_blocked else head

    def park_head(self):
        head = self.untried.pop(0)
        self.failed_shapes.add(self.shape(head))
        self.parked.append(head)
        if head is self.preemptor:
            self.preemptor = None

    def count_hopeless_heads(self):
        return 0


@pytest.mark.parametrize("seed", range(12))
def test_any_sequence_of_changes_gives_the_plain_lines_head(seed):
    rng = Random(seed)
    queue = ClusterQueue("a", {}, strict=seed % 4 == 0)
    nodes = defaultdict(int)
    line = Line(queue, nodes.__getitem__)
    plain = PlainLine(queue, nodes.__getitem__)
    workloads = [Workload(f"w{n}", {"cpu": rng.randint(1, 3)}, rng.randrange(2), rng.randrange(6)) for n in range(10)]
    for _ in range(1500):
        workload = rng.choice(workloads)
        step = rng.choice(["add", "add", "discard", "retry", "reshape", "look", "park", "park", "preempt"])
        if step == "reshape":
            nodes[workload] = rng.randrange(2)
            line.reshape(workload)
        heads = []
        for one in (line, plain):
            if step in ("add", "discard"):
                one.discard(workload)
            if step == "add":
                one.add(workload)
            if step == "retry":
                one.retry()
            if step in ("look", "park", "preempt"):
                heads.append(one.first())
            if step == "preempt" and heads[-1] is not None:
                one.preemptor = heads[-1]
            if step == "park" and heads[-1] is not None:
                one.park_head()
                heads.append(one.first())  # a cycle that parks is followed by another
        assert heads[: len(heads) // 2] == heads[len(heads) // 2 :]
        assert line.preemptor is plain.preemptor


def random_queues(rng):
    cohort = Cohort("all")
    return [
        ClusterQueue(
            name,
            {resource: Quota(rng.randint(2, 8), rng.choice([None, 3]), rng.choice([None, 2])) for resource in "xy"},
            rng.choice([cohort, cohort, None]),
            within_queue=rng.choice(["Never", "Never", "LowerPriority", "LowerOrNewerEqualPriority"]),
            reclaim=rng.choice(["Never", "Never", "LowerPriority", "Any"]),
            strict=rng.random() < 0.2,
        )
        for name in "abc"
    ]


def random_decisions(seed):
    """Return whom each run admits and preempts, while workloads arrive, are withdrawn and end."""
    rng = Random(seed)
    queues = random_queues(rng)
    admission = Admission(queues, rng.choice([None, ["LessThanOrEqualToFinalShare", "LessThanInitialShare"]]))
    submitted = []
    decisions = []
    for number in range(150):
        requests = {resource: rng.randint(1, 5) for resource in rng.choice(["x", "xy", "xy"])}
        submitted.append((rng.choice(queues), Workload(f"w{number}", requests, rng.randrange(3), number)))
        admission.add(*submitted[-1])
        if rng.random() < 0.1:
            admission.remove(*rng.choice(submitted))
        for queue in queues:
            for workload in list(queue.workloads.values()):
                if rng.random() < (0.5 if workload.evicted else 0.1):
                    queue.release(workload)
                    admission.released(queue)
        admitted, preempting = admission.run()
        victims = {name: [target.workload.name for target in targets] for name, targets in preempting.items()}
        decisions.append(([workload.name for workload in admitted], victims))
    return decisions


@pytest.mark.parametrize("seed", [*range(3), *(pytest.param(seed, marks=pytest.mark.slow) for seed in range(3, 15))])
def test_skipping_hopeless_cycles_changes_no_decision(seed, monkeypatch):
    decisions = random_decisions(seed)
    monkeypatch.setattr(admission_module, "Line", PlainLine)
    assert decisions == random_decisions(seed)
    assert sum(len(admitted) for admitted, _ in decisions) > 10


def calls_after_a_release(backlog):
    """Count the calls with which a queue finds the one workload that fits, behind others of different shapes."""
    queue = ClusterQueue("a", {"cpu": Quota(1)})
    admission = Admission([queue])
    running = Workload("running", {"cpu": 1})
    admission.admit(queue, running)
    for number in range(backlog):
        admission.add(queue, Workload(f"large-{number}", {"cpu": 2 + number // 2}, created=number))
    small = Workload("small", {"cpu": 1}, created=backlog)
    admission.add(queue, small)
    admission.run()
    queue.release(running)
    admission.released(queue)
    events = []
    profiler = sys.getprofile()
    sys.setprofile(lambda frame, event, argument: events.append(event))
    try:
        admitted, _ = admission.run()
    finally:
        sys.setprofile(profiler)
    assert admitted == [small]
    return len(events)


def test_the_work_after_a_release_does_not_grow_with_the_backlog():
    assert calls_after_a_release(400) < 1.5 * calls_after_a_release(10)
