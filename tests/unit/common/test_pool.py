"""The pool's limits and crash recovery, with forks and without."""

from __future__ import annotations

import atexit
import gzip
import os
import subprocess
import sys
import threading
import time
from contextlib import suppress
from functools import partial

import psutil
import pytest

from ksched.common.pool import Pool
from ksched.common.worker_loop import Countdown, Prepared, Rules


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
    if what == "debug":
        breakpoint()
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


LEFT_OPEN = []


def leave_open(folder, who, *_):
    """Write to a plain and a compressed file without closing them, and to a third at exit."""
    files = [(folder / f"{who}.txt").open("a"), gzip.open(folder / f"{who}.gz", "at")]  # noqa: SIM115
    for file in files:
        file.write("x")
    LEFT_OPEN.extend(files)
    atexit.register(os.write, os.open(folder / f"{who}.exit", os.O_CREAT | os.O_WRONLY | os.O_APPEND), b"x")


def prepare_with_files(folder, how):
    leave_open(folder, "parent")
    return prepare(how)


@pytest.mark.slow
@pytest.mark.parametrize(("how", "per_process"), [("plain", None), ("plain", 1), ("plain", 10), ("user code", 1)])
@pytest.mark.sample(2)
def test_workers_flush_their_own_files_and_run_their_own_exit_handlers(tmp_path, how, per_process):
    with Pool(partial(prepare_with_files, tmp_path, how), Rules(per_process)) as pool:
        for name in "ab":
            list(pool.map([(0, partial(leave_open, tmp_path, name))], 1))
    for name in "ab":
        assert (tmp_path / f"{name}.txt").read_text() == (tmp_path / f"{name}.exit").read_text() == "x"
        assert gzip.decompress((tmp_path / f"{name}.gz").read_bytes()) == b"x"
    preparations = 2 if per_process == 1 and (how == "user code" or sys.platform != "linux") else 1
    assert (tmp_path / "parent.txt").read_text() == (tmp_path / "parent.exit").read_text() == "x" * preparations


def start_solver(then, context, report):
    solver = subprocess.Popen([sys.executable, "-c", "import time; time.sleep(60)"])
    LEFT_OPEN.append(solver)
    report(solver.pid, None if sys.platform == "win32" else os.getpgid(solver.pid))
    return act(then, context, report)


@pytest.mark.slow
@pytest.mark.parametrize("how", ["plain", "user code"])
@pytest.mark.parametrize("then", ["return", "loop"])
@pytest.mark.sample(2)
def test_a_subprocess_gets_the_callers_signals_and_ends_with_its_worker(how, then):
    reports = []
    with Pool(partial(prepare, how), Rules(1)) as pool:
        worker = pool.submit(partial(start_solver, then), time_limit_s=0.5)
        while not pool.wait([worker], lambda *report: reports.append(report)):
            pass
    ((pid, group),) = reports
    assert sys.platform == "win32" or group == os.getpgrp()
    deadline = time.monotonic() + 20
    with suppress(psutil.NoSuchProcess):
        while psutil.Process(pid).status() != psutil.STATUS_ZOMBIE:
            assert time.monotonic() < deadline
            time.sleep(0.01)


def test_a_time_limit_does_not_count_a_stop(monkeypatch):
    limit = Countdown(10)
    monkeypatch.setattr(time, "monotonic", partial(float, time.monotonic() + 100))
    assert not limit.is_over()
    monkeypatch.setattr(time, "monotonic", partial(float, time.monotonic() + 100))
    monkeypatch.setattr(time, "process_time", partial(float, time.process_time() + 100))
    assert limit.is_over()


@pytest.mark.slow
def test_a_breakpoint_names_the_way_to_debug(monkeypatch):
    monkeypatch.delenv("PYTHONBREAKPOINT", raising=False)
    (reply,) = replies("plain", ["debug"])
    assert "jobs=1" in str(reply.error)
