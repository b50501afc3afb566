"""Plans on random clusters agree with a plain recomputation from the CPUs of pods and nodes."""

from collections import Counter
from functools import cache
from random import Random

import numpy as np
import pytest

from tests.unit.framework.jobs.bench import Bench, Preemption
from tests.unit.framework.jobs.scripted import gang, nodes

CPUS = (4, 6, 3, 5)


@cache
def random_cluster(seed, priorities=1):
    """Return a bench with waiting, running and partly running gangs, and the CPUs of a pod of each."""
    rng, free, cpus = Random(seed), list(CPUS), []
    bench = Bench(nodes(*CPUS), Preemption)
    for number in range(12):
        cpus.append(cpu := rng.randint(1, 3))
        count = rng.choice([1, 1, 2, 3, 4])
        least = rng.randint(1, count)
        job = bench.submit(*gang(f"j{number}", *[cpu] * count, least=least, priority=rng.randrange(priorities)))
        slots = [node for node, left in enumerate(free) for _ in range(left // cpu)]
        if rng.random() < 0.4 and len(slots) >= (size := rng.randint(least, count)):
            for pod, node in zip(list(job.pods.values()), rng.sample(slots, size), strict=False):
                bench.bind(job, pod, f"n{node}")
                free[node] -= cpu
    return bench, cpus


def placements(plan):
    return [plan.nodes(row).tolist() for row in range(len(plan.sizes))]


def free_cpus(placed, cpus, without=()):
    used = Counter(node for row, own in enumerate(placed) if row not in without for node in own * cpus[row])
    return [total - used[node] for node, total in enumerate(CPUS)]


def fitting(placed, cpus, row, limits, victims=()):
    free = free_cpus(placed, cpus, {row, *victims})
    return sum(min(left // cpus[row], most) for left, most in zip(free, limits, strict=True))


def check_answers(plan, jobs, cpus):
    placed, rows = placements(plan), np.arange(len(jobs))
    free, sizes = free_cpus(placed, cpus), [len(own) for own in placed]
    missing = [max(least - size, 1) for least, size in zip(jobs.min_size.tolist(), sizes, strict=True)]
    assert min(free) >= 0
    assert plan.free[plan.capacity.resources.index("cpu")].tolist() == [1000 * left for left in free]
    assert plan.sizes.tolist() == sizes == [plan.size_of(row) for row in rows]
    assert plan.missing(rows).tolist() == missing
    assert plan.waiting.tolist() == (sizes < jobs.pods).tolist()
    by_nodes = [sum(left // cpu for left in free) >= count for cpu, count in zip(cpus, missing, strict=True)]
    assert plan.may_fit_on_nodes(rows).tolist() == by_nodes
    assert plan.may_fit_on_nodes(rows[~jobs.running]).tolist() == np.array(by_nodes)[~jobs.running].tolist()


def check_a_start(plan, jobs, cpus, rng):
    row, before = rng.randrange(len(jobs)), placements(plan)
    least, most, present = jobs.min_size[row], jobs.pods[row], jobs.nodes(row).tolist()
    size = rng.choice([None, rng.randint(least, most)])
    among = rng.choice([None, None, [rng.random() < 0.7 for _ in CPUS], [rng.randint(0, 2) for _ in CPUS]])
    limits = [9] * len(CPUS) if among is None else [9 if each is True else int(each) for each in among]
    victims = rng.sample(range(len(jobs)), rng.choice([0, 4, 9]))
    least, most = (size, size) if size else (min(max(least, len(before[row]) + (among is None)), most), most)

    started, after = plan.start(row, size, among=among, victims=victims), placements(plan)
    assert started == (fitting(before, cpus, row, limits, victims) >= least)
    if not started:
        assert after == before
        return
    taken = next(n for n in range(len(victims) + 1) if fitting(before, cpus, row, limits, victims[:n]) >= least)
    evicted = victims[:taken]
    for victim in victims[:taken][::-1]:
        if fitting(before, cpus, row, limits, set(evicted) - {victim}) >= least:
            evicted.remove(victim)
    assert after == [after[row] if each == row else [] if each in evicted else own for each, own in enumerate(before)]
    for victim in evicted:
        assert plan.changes[victim].stops
        assert (plan.changes[victim].preemptor, plan.changes[victim].reason) == (row, f"preempted for j{row}")
    assert len(after[row]) == min(fitting(before, cpus, row, limits, evicted), most)
    assert all(count <= limits[node] for node, count in Counter(after[row]).items())
    free = free_cpus(before, cpus, {row})
    stays = len(present) <= most and all(
        n <= min(limits[at], free[at] // cpus[row]) for at, n in Counter(present).items()
    )
    if stays and len(after[row]) == len(present):
        assert row not in plan.changes
    else:
        assert plan.changes[row].stops == (not stays)
    assert not stays or after[row][: len(present)] == present


@pytest.mark.parametrize("seed", range(6))
def test_starts_and_suspensions_in_any_order(seed):
    (bench, cpus), rng = random_cluster(seed), Random(seed)
    for _ in range(8):
        plan, jobs = bench.planner.plan(0)
        for step in range(8):
            if step % 4 == 0:
                check_answers(plan, jobs, cpus)
            if rng.random() < 0.2:
                plan.suspend(row := rng.randrange(len(jobs)))
                assert plan.size_of(row) == 0
            else:
                check_a_start(plan, jobs, cpus, rng)
        check_answers(plan, jobs, cpus)


def new_plan(bench, suspended, held):
    plan, jobs = bench.planner.plan(0)
    plan.suspend(suspended)
    if held:
        plan.hold(held, "quota", 2)
    return plan, jobs


def fill_plainly(plan, jobs, cpus, order, preempt, head_of_line, count):
    """Try every waiting job, where ``fill`` rules most of them out beforehand.

    These pods have no controller, so a victim can only stay in its place, if that is free at its turn or at the end.
    """
    started = []
    preempted = []

    def reprieve(row):
        present = Counter(jobs.nodes(row).tolist())
        free = free_cpus(placements(plan), cpus)
        if plan.size_of(row) or not present or any(free[node] < pods * cpus[row] for node, pods in present.items()):
            return False
        plan.run(row, nodes=jobs.nodes(row))
        return True

    def take_turns():
        for position, row in enumerate(order):
            if not plan.waiting[row] or len(started) == count:
                continue
            if row in preempted:
                reprieve(row)
                continue
            candidates = order[:position:-1] if preempt else plan.outranked(row)
            victims = [other for other in candidates if plan.size_of(other)]
            if plan.start(row, victims=victims):
                preempted.extend(other for other in victims if not plan.size_of(other))
                if row not in started:
                    started.append(row)
            elif head_of_line and not plan.size_of(row):
                return row
        return None

    blocked = take_turns()
    while sum(map(reprieve, reversed(preempted))):
        blocked = take_turns()
    return [row for row in started if plan.size_of(row)], blocked, placements(plan)


@pytest.mark.parametrize("head_of_line", [False, True])
@pytest.mark.parametrize(("preempt", "priorities"), [(False, 1), (True, 1), (False, 3)])
def test_filling_starts_the_jobs_that_trying_each_would(preempt, priorities, head_of_line):
    for seed in range(10 if head_of_line else 40):
        (bench, cpus), rng = random_cluster(seed % 8, priorities), Random(seed)
        order, count = rng.sample(range(12), rng.choice([9, 12])), rng.choice([None, None, None, 2])
        suspended, held = (rng.sample(range(12), rng.choice([0, 3])) for _ in range(2))
        plan, jobs = new_plan(bench, suspended, held)
        expected = fill_plainly(plan, jobs, cpus, order, preempt, head_of_line, count)
        plan, jobs = new_plan(bench, suspended, held)
        started = plan.fill(order, preempt=preempt, head_of_line=head_of_line, count=count)
        assert (started, plan.blocked, placements(plan)) == expected, seed
        assert plan.order.tolist() == order
