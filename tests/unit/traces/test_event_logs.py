"""Events fold into attempts and lifetimes, also where they share an instant or some are missing."""

from collections import Counter
from math import nan

import pandas as pd
import pytest

from ksched.traces.formats.event_log import (
    AFTER,
    BEGIN,
    DEDICATED,
    END,
    SCHEDULE,
    SUBMIT,
    UPDATE,
    _all_attempts,
    lifetimes,
)
from ksched.traces.schema import EndState

FINISH = END + EndState.FINISH
KILL = END + EndState.KILL


def folded(events, machine=1):
    """Fold events (second, kind) of one task. Its requests are the numbers of their events, in 64ths of a machine."""
    rows = [
        {"job": 1, "index": 0, "time": BEGIN + second, "kind": kind, "machine": machine, "cpu": n / 64, "memory": nan}
        for n, (second, kind) in enumerate(events)
    ]
    drops = Counter()
    attempts = _all_attempts([pd.DataFrame(rows[::-1])], drops)
    described = [
        (one.submit - BEGIN, one.start - BEGIN, None if pd.isna(one.end) else one.end - BEGIN, one.state, one.cpu)
        for one in attempts.itertuples()
    ]
    return described, list(drops.values())


@pytest.mark.parametrize(
    ("events", "attempts"),
    [
        ([(1, SUBMIT), (2, UPDATE), (3, SCHEDULE), (4, UPDATE), (5, FINISH)], [(1, 3, 5, "finish", 2)]),
        ([(1, SUBMIT), (2, SCHEDULE), (5, UPDATE), (5, FINISH)], [(1, 2, 5, "finish", 1)]),
        ([(3, SCHEDULE)], [(3, 3, None, "running", 0)]),
        ([(1, UPDATE), (2, SUBMIT), (3, SCHEDULE)], [(2, 3, None, "running", 2)]),
        ([(1, SUBMIT), (1, SCHEDULE), (1, FINISH)], [(1, 1, 1, "finish", 1)]),
        (
            [(1, SUBMIT), (2, SCHEDULE), (5, KILL), (5, SUBMIT), (5, SCHEDULE), (9, FINISH)],
            [(1, 2, 5, "kill", 1), (5, 5, 9, "finish", 4)],
        ),
        (
            [(1, SCHEDULE), (2, KILL), (5, SUBMIT), (5, SCHEDULE), (5, FINISH)],
            [(1, 1, 2, "kill", 0), (5, 5, 5, "finish", 3)],
        ),
        ([(1, SUBMIT), (2, SCHEDULE), (2, FINISH)], [(1, 2, 2, "finish", 1)]),
        ([(1, SCHEDULE), (3, FINISH), (4, SCHEDULE)], [(1, 1, 3, "finish", 0), (4, 4, None, "running", 2)]),
    ],
)
def test_an_attempt_has_its_times_and_the_request_with_which_it_started(events, attempts):
    assert folded(events) == (attempts, [0, 0, 0])


def test_each_loss_is_counted_once():
    """The counts are of invalid events, attempts that never ran, and those on dedicated machines."""
    assert folded([(1, SUBMIT), (2, KILL), (3, nan), (2 * AFTER, SUBMIT)]) == ([], [2, 1, 0])
    assert folded([(1, SCHEDULE), (2, KILL), (3, SUBMIT)], DEDICATED) == ([], [0, 1, 1])


def test_a_task_that_never_ran_hides_no_other():
    tasks = pd.DataFrame({"job": [1, 2], "kind": [SUBMIT, SCHEDULE]})
    events = tasks.assign(index=0, time=BEGIN, machine=1, cpu=1, memory=1)
    assert _all_attempts([events], Counter())["job"].tolist() == [2]


def test_a_machine_that_returns_at_once_is_a_new_node():
    events = [(1, 0, SUBMIT), (1, 5, SUBMIT), (1, 5, END), (1, 2 * AFTER, END), (2, 3, SUBMIT), (2, 4, UPDATE)]
    table = pd.DataFrame(events, columns=["machine", "time", "kind"]).assign(cpu=1, memory=1)
    nodes = lifetimes(table, Counter())[["name", "join", "leave"]].fillna(-1)
    assert nodes.to_numpy().tolist() == [["m1", 0, 5], ["m1-2", 5, -1], ["m2", 3, -1]]
