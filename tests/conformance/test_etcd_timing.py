"""The preset ``EtcdConfig.measured`` against what was measured on a real etcd 3.5.1.

Medians within 10 %. Of the distribution above it the 99th percentile was measured, and the 95th is taken from the
lognormal through both; within 25 %.
"""

from __future__ import annotations

import math
from typing import Literal

import numpy as np
import pytest

from ksched.cluster.etcd.config import EtcdConfig
from ksched.cluster.etcd.ops import Put
from ksched.cluster.etcd.server import Etcd
from ksched.sim.kernel import MICROSECOND, MILLISECOND, SECOND, Kernel
from ksched.sim.streams import Streams


@pytest.mark.parametrize(
    ("members", "through", "median", "p99"),
    [(1, "leader", 0.62, 1.8), (3, "leader", 1.26, 2.95), (3, "follower", 1.31, 2.6)],
)
@pytest.mark.slow
def test_puts_take_as_long_as_measured(members: Literal[1, 3], through: str, median: float, p99: float) -> None:
    kernel = Kernel()
    etcd = Etcd(kernel, Streams(1), EtcdConfig.measured(members))
    leader = etcd.leader()
    member = leader if through == "leader" else leader % members + 1
    taken: list[float] = []
    answered: list[int] = []
    while len(taken) < 1500:
        asked = kernel.now
        etcd.submit(Put(b"k", None, size=256), lambda response, error: answered.append(kernel.now), member=member)
        while not answered:
            kernel.step()
        taken.append((answered.pop() - asked) / MILLISECOND)
        kernel.run(kernel.now + 100 * MICROSECOND)
    p95 = median * math.exp(1.645 / 2.326 * math.log(p99 / median))
    assert np.median(taken) == pytest.approx(median, rel=0.10)
    assert np.percentile(taken, 95) == pytest.approx(p95, rel=0.25)
    assert np.percentile(taken, 99) == pytest.approx(p99, rel=0.25)


def time_to_new_leader(seed: int, config: EtcdConfig, look_every: int) -> float:
    """Seconds from a leader's death to the first look, one every ``look_every`` ns, that finds another."""
    streams, kernel = Streams(seed), Kernel()
    etcd = Etcd(kernel, streams, config)
    kernel.run(5 * SECOND + int(streams.generator("kill").integers(SECOND)))
    killed = kernel.now
    etcd.crash(etcd.leader(), power_loss=False)
    while not etcd.leader():
        kernel.run(kernel.now + look_every)
    return (kernel.now - killed) / SECOND


@pytest.mark.parametrize(
    ("heartbeat", "election", "median", "slowest"),
    [(100 * MILLISECOND, SECOND, 1.33, 1.69), (20 * MILLISECOND, 200 * MILLISECOND, 0.23, 0.36)],
)
@pytest.mark.slow
def test_a_new_leader_is_there_as_soon_as_measured(
    heartbeat: int, election: int, median: float, slowest: float
) -> None:
    """15 kills were measured; the slowest of 15 stands near the 95th percentile. Looks took tens of milliseconds."""
    config = EtcdConfig.measured(3).model_copy(update={"heartbeat": heartbeat, "election": election})
    times = [time_to_new_leader(seed, config, heartbeat // 2) for seed in range(150)]
    assert np.median(times) == pytest.approx(median, rel=0.10)
    assert np.percentile(times, 95) == pytest.approx(slowest, rel=0.25)


def test_with_a_majority_lost_a_put_fails_after_seven_seconds_and_works_soon_after_one_is_back() -> None:
    kernel = Kernel()
    etcd = Etcd(kernel, Streams(1), EtcdConfig.measured(3))
    leader = etcd.leader()
    dead = [member for member in (1, 2, 3) if member != leader]
    for member in dead:
        etcd.crash(member)
    kernel.run(3 * SECOND)
    failed: list[tuple[float, str]] = []
    asked = kernel.now
    etcd.submit(Put(b"k"), lambda _, error: failed.append(((kernel.now - asked) / SECOND, str(error.message))))  # type: ignore[union-attr]
    kernel.run(11 * SECOND)
    ((seconds, text),) = failed
    assert seconds == pytest.approx(7.0, rel=0.01)
    assert text == "etcdserver: request timed out"
