"""The timeline agrees with a table that has every node's free amount at every time."""

import numpy as np
import pytest

from ksched.framework.jobs.timeline import Timeline

NOW = 3
LAST_CHANGE = 20


def random_timeline(rng, node_count):
    """Return a timeline of one resource, and its amounts as int[nodes, times]."""
    free = rng.integers(0, 4, (node_count, 1))
    nodes = rng.integers(0, node_count, 6)
    times = rng.integers(0, LAST_CHANGE, 6).astype(float)
    times[0] = np.inf
    changes = rng.integers(1, 3, (6, 1))
    timeline = Timeline(float(NOW), free, nodes, times, changes)
    table = free.repeat(2 * LAST_CHANGE, 1)
    for node, time, change in zip(nodes[1:], times[1:], changes[1:], strict=True):
        table[node, int(time) :] += change
    for _ in range(4):
        begin, end = sorted(rng.choice(range(NOW, LAST_CHANGE), 2, replace=False))
        booked = np.unique(rng.integers(0, node_count, 2))
        amounts = rng.integers(1, 3, (len(booked), 1))
        timeline.add(begin, end, booked, -amounts)
        table[booked, begin:end] -= amounts
    return timeline, table


@pytest.mark.parametrize("node_count", [1, 2, 4])
@pytest.mark.parametrize("length", [1, 4, 9, np.inf])
def test_starts_are_the_changes_from_which_pods_fit_throughout(node_count, length):
    for seed in range(15):
        timeline, table = random_timeline(np.random.default_rng(seed), node_count)
        fitting = {}
        for time in range(NOW, LAST_CHANGE):
            least = table[:, time : time + min(length, LAST_CHANGE)].min(1)
            assert timeline.least(time, time + length)[:, 0].tolist() == least.tolist()
            fitting[time] = least.clip(0).sum()
        changes = {NOW, *(np.flatnonzero(np.diff(table).any(0)) + 1)}
        for pods in (1, 3, 6, 40):
            starts = timeline.starts(timeline.free[:, 0].clip(0), pods, length).tolist()
            possible = {time for time in fitting if fitting[time] >= pods}
            assert possible & changes <= set(starts) <= possible, seed
            assert starts == sorted(starts)
            assert starts[:1] == sorted(possible)[:1]
            early = timeline.starts(timeline.free[:, 0].clip(0), pods, length, before=10).tolist()
            assert early == [time for time in starts if time < 10]
