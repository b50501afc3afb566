"""One plan of EASY, against a search over all placements. Times and sizes are small, so that ties are common."""

from collections import Counter
from itertools import combinations_with_replacement, product
from random import Random

import numpy as np
import pytest

from ksched.objects.gpu import GPU_INDEX_ANNOTATION
from ksched.objects.wellknown import ESTIMATED_RUN
from ksched.testing import make_node, make_pod
from ksched_plugins.backfilling.backfill import Backfill
from ksched_plugins.backfilling.places import Places, rounded_up
from tests.unit.framework.jobs.bench import Bench

QUARTER = 250


def job(name, sizes, run_s, on=None, *, of_gpu=False, least=None):
    """Build a pod for each size, in cores or in quarters of a GPU."""
    annotations = {ESTIMATED_RUN: str(run_s)}
    if len(sizes) > 1:
        annotations |= {"ksched.dev/gang": name, "ksched.dev/gang-min": str(least or len(sizes))}
    requests = [{"gpu_milli": QUARTER * size} if of_gpu else {"cpu": size} for size in sizes]
    return [make_pod(f"{name}-{n}", annotations=annotations, node_name=on, **one) for n, one in enumerate(requests)]


def without(free, sizes, places):
    left = list(free)
    for size, place in zip(sizes, places, strict=True):
        left[place] -= size
    return left


def placements(free, sizes):
    """List all ways to put pods into places with these free amounts."""
    if len(set(sizes)) == 1:
        ways = combinations_with_replacement(range(len(free)), len(sizes))
    else:
        ways = product(range(len(free)), repeat=len(sizes))
    return [places for places in ways if min(without(free, sizes, places)) >= 0]


class Blocked:
    """Running pods, and a first waiting job that fits at ``shadow_s``. A place is a node, or one of its two GPUs."""

    def __init__(self, rng, node_count, draw_head, *, of_gpu):
        self.of_gpu = of_gpu
        while True:
            empty = [4] * 2 * node_count if of_gpu else [rng.randint(4, 9) for _ in range(node_count)]
            self.now = list(empty)
            running = []
            for place in rng.choices(range(len(empty)), k=2 * len(empty)):
                size = rng.randint(1, 3)
                if size <= self.now[place]:
                    self.now[place] -= size
                    running.append((place, size, rng.choice([10, 20, 30])))
            self.head = draw_head(rng)
            if placements(empty, self.head) and not placements(self.now, self.head):
                break
        for time_s in (10, 20, 30):
            self.shadow_s = time_s
            later = [(size, place) for place, size, run_s in running if run_s > self.shadow_s]
            self.then = without(empty, [size for size, _ in later], [place for _, place in later])
            if placements(self.then, self.head):
                break
        machines = [make_node(f"n{row}", cpu=empty[row], gpus=2 * of_gpu) for row in range(node_count)]
        self.bench = Bench(machines, policies=[Backfill])
        for number, (place, size, run_s) in enumerate(running):
            (pod,) = job(f"r{number}", [size], run_s, f"n{place // 2 if of_gpu else place}", of_gpu=of_gpu)
            if of_gpu:
                pod.metadata.annotations[GPU_INDEX_ANNOTATION] = str(place % 2)
            self.bench.submit(pod)
        self.bench.submit(*job("head", self.head, 50, of_gpu=of_gpu))

    def harmless(self, sizes, run_s):
        """List the placements of a job that leave the first one its start."""
        ways = placements(self.now, sizes)
        if run_s <= self.shadow_s:
            return ways
        lefts = (without(self.then, sizes, places) for places in ways)
        return [places for places, left in zip(ways, lefts, strict=True) if placements(left, self.head)]

    def first_start(self, later_jobs):
        """Return the position of the first later job that a plan starts, and its places; None if it starts none."""
        first_row = self.bench.store.next_id
        for number, (sizes, run_s) in enumerate(later_jobs):
            self.bench.submit(*job(f"j{number}", sizes, run_s, of_gpu=self.of_gpu))
        for row, change in self.bench.plan().changes.items():
            places = change.placement.rows
            if self.of_gpu:
                places = [2 * node + gpu for node, (gpu,) in zip(places, change.placement.devices, strict=True)]
            return row - first_row, places
        return None


def equal_pods(rng):
    return [rng.randint(2, 3)] * rng.randint(1, 4)


def unequal_pods(rng):
    return [rng.randint(3, 4), 1]


@pytest.mark.slow
@pytest.mark.parametrize(("node_count", "of_gpu"), [(1, False), (3, False), (1, True), (2, True)])
def test_the_first_pod_that_cannot_delay_the_head_is_started(node_count, of_gpu):
    rng = Random(node_count)
    outcomes = Counter()
    for case in range(60):
        blocked = Blocked(rng, node_count, equal_pods, of_gpu=of_gpu)
        later = [([rng.randint(1, 3)], rng.choice([10, 20, 30, 40, 40, 40])) for _ in range(4)]
        harmless = [blocked.harmless(*one) for one in later]
        start = blocked.first_start(later)
        if any(harmless):
            position, places = start
            assert position == list(map(bool, harmless)).index(True), case
            assert tuple(places) in harmless[position], case
        else:
            assert start is None, case
        outcomes[start and start[0]] += 1
    assert {None, 0, 1, 2} <= outcomes.keys()


@pytest.mark.slow
@pytest.mark.parametrize(
    ("node_count", "draw_head", "of_gpu"),
    [(1, equal_pods, False), (3, equal_pods, False), (2, unequal_pods, False), (2, equal_pods, True)],
)
def test_a_gang_is_backfilled_only_where_it_cannot_delay_the_head(node_count, draw_head, of_gpu):
    """Choosing the head's nodes first is a heuristic, so on several nodes it may miss a few placements."""
    rng = Random(node_count)
    missed = []
    for case in range(60):
        blocked = Blocked(rng, node_count, draw_head, of_gpu=of_gpu)
        sizes = rng.choice([[1, 1], [1, 1], [1, 1, 1], [2, 2], [2, 1]])
        run_s = rng.choice([blocked.shadow_s, 40, 40, 40])
        harmless = blocked.harmless(sizes, run_s)
        start = blocked.first_start([(sizes, run_s)])
        if start is not None:
            assert sorted(start[1]) in map(sorted, harmless), case
        if harmless:
            missed.append(start is None)
    assert len(missed) > 8
    assert np.mean(missed) <= (0.1 if node_count > 1 else 0)


@pytest.mark.parametrize(("run_s", "starts"), [(1, True), (2, False)])
@pytest.mark.parametrize("now_s", [10, 15])
def test_a_job_that_has_reached_its_estimate_is_expected_to_end_in_a_second(now_s, run_s, starts):
    bench = Bench([make_node("n", cpu=3)], policies=[Backfill])
    bench.submit(*job("overdue", [2], 10, "n"))
    bench.submit(*job("head", [3], 5))
    bench.wait(now_s)
    bench.submit(*job("small", [1], run_s))
    assert bench.plan().sizes.tolist() == [1, 0, starts]


@pytest.mark.parametrize("never_fits", [[5], [3, 2]])
def test_the_reservation_passes_over_a_job_that_never_fits(never_fits):
    bench = Bench([make_node("n", cpu=4)], policies=[Backfill])
    bench.submit(*job("running", [2], 10, "n"))
    for name, sizes, run_s in (("never", never_fits, 5), ("head", [4], 5), ("long", [2], 11), ("short", [2], 10)):
        bench.submit(*job(name, sizes, run_s))
    assert list(bench.plan().changes) == [4]


@pytest.mark.parametrize(("pods", "starts"), [(2, True), (3, False)])
def test_among_equal_pods_a_gang_may_take_exactly_the_spare_places(pods, starts):
    """At 10 s, the head needs 4 of the 6 places."""
    bench = Bench([make_node(name, cpu=3) for name in "ab"], policies=[Backfill])
    bench.submit(*job("running", [1] * 3, 10, "a"))
    bench.submit(*job("head", [1] * 4, 5))
    bench.submit(*job("long", [1] * pods, 99))
    assert list(bench.plan().changes) == [2] * starts


@pytest.mark.parametrize("first_end_s", [5, 10, 20])
def test_a_kept_reservation_moves_when_an_end_is_overdue(first_end_s):
    """The head needs all that two jobs hold. At 10 s, it expects to start at their last end, but not before 11 s."""
    bench = Bench([make_node("n", cpu=3)], policies=[Backfill])
    bench.submit(*job("a", [1], first_end_s, "n"), *job("b", [1], 10, "n"))
    bench.submit(*job("head", [3], 5))
    bench.submit(*job("long", [1], 99))
    assert not bench.plan().changes
    bench.wait(10)
    gap_s = max(first_end_s - 10, 1)
    bench.submit(*job("late", [1], gap_s + 1), *job("short", [1], gap_s))
    assert list(bench.plan().changes) == [5]


def test_an_elastic_job_grows_by_one_pod_beside_its_others():
    bench = Bench([make_node(name, cpu=4) for name in "ab"])
    running = job("j", [1] * 3, 10, "a", least=1)[0]
    bench.submit(running, *job("j", [1] * 3, 10, least=1)[1:])
    plan = bench.plan()
    assert Places(plan).start(0, np.array([0, 1]))
    assert sorted(plan.nodes(0)) == [0, 1]


def places_for(sizes, **keys):
    bench = Bench([make_node(name, cpu=4) for name in "abc"])
    bench.submit(*job("j", sizes, 10, **keys))
    plan = bench.plan()
    return Places(plan), plan


@pytest.mark.parametrize(
    ("sizes", "preferred", "rows"),
    [
        ([2, 2], [0, 1, 1], [1, 2]),
        ([2] * 5, [2, 0, 2], [0, 0, 1, 2, 2]),
        ([2] * 7, [2, 0, 2], None),
        ([3, 1], [0, 0, 1], [2, 2]),
        ([4, 4, 4, 1], [1, 1, 1], None),
    ],
)
def test_preferred_nodes_are_filled_first(sizes, preferred, rows):
    places, plan = places_for(sizes)
    chosen = places.choose(0, plan.free_with_devices().T, np.array(preferred))
    assert (chosen and sorted(chosen.rows)) == rows


def test_an_elastic_job_needs_places_only_for_its_minimum():
    assert len(places_for([1] * 4, least=2)[0].shapes(0)) == 2


def test_times_are_rounded_up_except_for_rounding_errors():
    assert rounded_up(np.array([2, 0.1 + 0.2, 1.1e-6])).tolist() == [2_000_000, 300_000, 2]
