"""The pool's limits and crash recovery, with forks and without."""

from __future__ import annotations

import os
import sys
import threading
import time
from functools import partial

import pytest

from ksched.common.pool import Pool
from ksched.common.worker_loop import Prepared, Rules


def prepare(how):
    if how == "thread":
        threading.Thread(target=time.sleep, args=(600,), daemon=True).start()
    return Prepared(os.getpid(), has_run_user_code=how == "user code")


def act(what, prepared_in, report):
    if what == "exit":
        os._exit(7)
    if what == "raise":
        raise ValueError("no")
    while what == "loop":
        pass
    if what == "hold the interpreter":
        sum(range(10**12))
    return os.getpid(), prepared_in


def replies(how, tasks, per_process=1):
    rules = Rules(per_process, environment={"OPENBLAS_NUM_THREADS": "1"})
    with Pool(partial(prepare, how), rules) as pool:
        return [reply for _, reply in pool.map(enumerate(partial(act, what) for what in tasks), 1, time_limit_s=0.3)]


@pytest.mark.slow
@pytest.mark.parametrize("how", ["plain", "thread", "user code"])
def test_each_task_has_its_own_process_which_is_a_fork_only_if_that_is_safe(how):
    first, second = (reply.value for reply in replies(how, ["return", "return"]))
    assert first[0] != second[0]
    assert (first[0] != first[1]) == (how == "plain" and sys.platform == "linux")


@pytest.mark.slow
@pytest.mark.parametrize("how", ["plain", "user code"])
def test_a_crash_or_a_time_limit_costs_one_task(how):
    ended, raised, looped, held, last = replies(how, ["exit", "raise", "loop", "hold the interpreter", "return"])
    assert ended.failure == "the candidate ended its process with exit code 7"
    assert str(raised.error) == "no"
    assert looped.is_expired and looped.failure.startswith("the candidate exceeded the time limit of 0.3 s in act (")
    assert held.is_expired
    assert last.value is not None


def test_tasks_share_a_process_until_one_fails():
    first, second, failed, last = replies("plain", ["return", "return", "raise", "return"], per_process=10)
    assert first.value == second.value != last.value
    assert failed.is_first
