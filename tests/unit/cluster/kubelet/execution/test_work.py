"""How long pods run where their speed depends on the node and its neighbours, against calculations by hand."""

from __future__ import annotations

import numpy as np
import pytest

from ksched.cluster.kubelet.execution.work import Ran
from ksched.errors import InputError
from ksched.sim.kernel import SECOND
from ksched.testing import Cluster, make_node, make_pod


class Halved:
    """Any neighbour halves the speed."""

    def speed(self, pod, node, neighbours):
        return 0.5 if neighbours else 1


class Third:
    def speed(self, pod, node, neighbours):
        return 1 / (1 + 2 * bool(neighbours))


class Broken:
    def __init__(self, gives=None):
        self.gives = gives

    def speed(self, pod, node, neighbours):
        return 1 / 0 if self.gives is None else self.gives


def running(name, run, *, after="0s", **keys):
    """A pod that does ``run`` of work."""
    annotations = {"ksched.dev/containers": f"{{{name}: {{run: {run}}}}}", **keys.pop("annotations", {})}
    pod = make_pod(name, cpu=keys.pop("cpu", "500m"), annotations=annotations, restartPolicy="Never", **keys)
    containers = tuple(container.replaced(name=name) for container in pod.spec.containers)
    return pod.replaced(spec=pod.spec.replaced(containers=containers))


def cluster_of(model, nodes=1, **options):
    return Cluster(nodes, options={"run_time": {"model": f"{__name__}:{model}", **options}})


def ends(cluster, *names):
    """When each pod has ended, in seconds."""
    found = {}
    for name in names:
        cluster.until(f"{name} is Succeeded", within="200h")
    for pod in cluster.pods().values():
        (status,) = pod.status.container_statuses
        ended = status.state.terminated
        found[pod.name] = cluster.clock.parse(ended.finished_at) / SECOND
    return tuple(found[name] for name in names)


def test_a_pod_that_was_slowed_down_and_is_alone_again_ends_when_its_work_is_done():
    cluster = cluster_of("Halved")
    cluster.apply([running("long", "100s"), running("short", "20s")])
    # Both run at half speed until short has done its 20 s of work; long has 80 s left then.
    assert ends(cluster, "short", "long") == (40, 120)


@pytest.mark.slow
def test_speeds_that_no_float_can_hold_leave_no_trace_after_many_changes():
    cluster = cluster_of("Third")
    ended = []
    cluster.processes.work.on_stop.append(ended.append)
    cluster.apply(running("long", "1000s"))
    for number in range(100):
        cluster.apply(running(f"n{number}", "1s"))
        cluster.until(f"n{number} is Succeeded")
        cluster.run(cluster.kernel.now + SECOND)
    cluster.until("long is Succeeded")
    (long,) = [ran for ran in ended if ran.pod.name == "long"]
    # A hundred times it did 1 s of work in 3 s.
    assert (long.begin, long.end, long.work) == (0, 1200 * SECOND, 1000 * SECOND)
    assert isinstance(long, Ran) and long.alone_s == long.work / SECOND


def test_random_neighbours_are_followed_as_a_simulation_in_small_steps_does():
    rng = np.random.Generator(np.random.PCG64(5))
    starts, works = np.sort(rng.integers(0, 60, 12)), rng.integers(1, 50, 12)
    cluster = Cluster(
        [make_node("n0", cpu=64, memory="64Gi")],
        options={"run_time": {"model": f"{__name__}:Crowd"}},
    )
    found = []
    cluster.processes.work.on_stop.append(lambda ran: found.append((ran.pod.name, ran.end)))
    for number, (start, work) in enumerate(zip(starts, works, strict=True)):
        cluster.run(int(start) * SECOND)
        cluster.apply(running(f"p{number}", f"{work}s"))
    cluster.run(4000 * SECOND)
    found = dict(found)
    # The same by hand: from one start or end to the next, all that run share alike.
    left = {f"p{n}": float(work) for n, work in enumerate(works)}
    now, alive, coming = 0.0, set(), sorted(zip(starts.tolist(), left, strict=True), key=lambda one: one[0])
    expected = {}
    while alive or coming:
        speed = 1 / len(alive) if alive else 1
        finish = min((left[name] / speed for name in alive), default=np.inf)
        step = min(finish, coming[0][0] - now if coming else np.inf)
        now += step
        for name in list(alive):
            left[name] -= step * speed
            if left[name] < 1e-7:
                alive.remove(name)
                expected[name] = now
        while coming and coming[0][0] <= now + 1e-9:
            alive.add(coming.pop(0)[1])
    assert {name: pytest.approx(end, abs=1e-6) for name, end in expected.items()} == {
        name: end / SECOND for name, end in found.items()
    }


class Crowd:
    def speed(self, pod, node, neighbours):
        return 1 / len(node.pods)


def test_pods_of_a_gang_in_lockstep_run_as_fast_as_the_slowest():
    gang = {"ksched.dev/gang": "g", "ksched.dev/gang-min": "2"}
    for gangs, expected in (("each", (100, 60)), ("lockstep", (100, 100))):
        cluster = cluster_of("Halved", nodes=2, gangs=gangs)
        cluster.apply([running("a", "60s", node_name="n0", annotations=gang), running("other", "40s", node_name="n0")])
        cluster.apply(running("b", "60s", node_name="n1", annotations=gang))
        # Beside other, a does 40 s of work in 80 s; then it has 20 s left.
        assert ends(cluster, "a", "b") == expected


def test_a_container_that_is_stopped_no_longer_slows_others_down():
    cluster = cluster_of("Halved")
    cluster.apply([running("long", "100s"), make_pod("service")])
    cluster.run(50 * SECOND)
    cluster.client.delete(type(cluster.pods()["default/long"]), "default", "service")
    assert ends(cluster, "long") == (125,)


@pytest.mark.parametrize(
    ("args", "message"),
    [
        ({}, "Broken.speed raised ZeroDivisionError"),
        ({"gives": -1}, "Broken.speed gave -1 for pod default/a on n0"),
        ({"gives": float("nan")}, "Broken.speed gave nan"),
        ({"gives": "fast"}, "Broken.speed raised TypeError"),
    ],
)
def test_a_model_that_gives_no_speed_is_named_with_the_pod(args, message):
    cluster = cluster_of("Broken", args=args)
    with pytest.raises(InputError, match=message):
        cluster.apply(running("a", "1s"))
        cluster.run(SECOND)
