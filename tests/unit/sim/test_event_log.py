"""The log of a kernel's events: the same in every process, and good for finding where two runs part."""

from __future__ import annotations

import os
import subprocess
import sys
from functools import partial
from pathlib import Path

import pytest
from typer.testing import CliRunner

from ksched.cli.app import app
from ksched.errors import InputError
from ksched.sim.event_log import first_difference, logged_kernel, main, name_of
from ksched.sim.kernel import Kernel
from tests.unit.experiments.small import experiment_file, make_trace


def nothing(*args: object) -> None: ...


def run(path: Path | None, *, late: int = 9) -> list[tuple[int, str]]:
    seen: list[tuple[int, str]] = []
    with logged_kernel(path) as kernel:
        kernel.call_at(5, lambda: seen.append((kernel.now, "lambda")), priority=2)
        kernel.call_at(5, partial(nothing, 1), priority=1)
        kernel.call_at(7, nothing).cancel()
        kernel.call_background(late, nothing)
        kernel.post(nothing, "soon")
        kernel.run()
        kernel.run(20)
    return seen


def test_a_line_says_time_priority_sequence_and_function_of_each_call_that_ran(tmp_path: Path) -> None:
    assert run(tmp_path / "log") == run(None)
    here = __name__
    assert (tmp_path / "log").read_text().splitlines() == [
        f"0 0 5 {here}.nothing",
        f"5 1 2 {here}.nothing",
        f"5 2 1 {here}.run.<locals>.<lambda>",
        f"9 0 4 {here}.nothing",
    ]


def test_the_first_event_that_differs_is_named_with_the_one_before_it(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    for name, late in (("a", 9), ("b", 9), ("c", 8)):
        run(tmp_path / name, late=late)
    a, b, c = (str(tmp_path / name) for name in "abc")
    assert (main([a, b]), capsys.readouterr().out) == (0, "the same events\n")
    assert main([a, c]) == 1
    assert capsys.readouterr().out.splitlines() == [
        "event 4 differs, after",
        f"  5 2 1 {__name__}.run.<locals>.<lambda>",
        f"{a}:",
        f"  9 0 4 {__name__}.nothing",
        f"{c}:",
        f"  8 0 4 {__name__}.nothing",
    ]
    (tmp_path / "b").write_text("")
    assert "(the end)" in (first_difference(tmp_path / "a", tmp_path / "b") or "")
    assert main([a, "missing"]) == 2
    assert "cannot be read" in capsys.readouterr().err


def test_a_log_that_cannot_be_written_is_said(tmp_path: Path) -> None:
    with pytest.raises(InputError, match="cannot be written"), logged_kernel(tmp_path / "no" / "log"):
        pass


def test_names_hold_no_address() -> None:
    assert name_of(Kernel().run) == "ksched.sim.kernel.Kernel.run"
    assert name_of([].append).endswith("list.append")
    assert name_of(CallMe()) == f"{__name__}.CallMe"


class CallMe:
    def __call__(self) -> None: ...


@pytest.mark.slow
def test_a_run_logs_the_same_events_in_every_process_and_several_runs_log_to_a_folder(tmp_path: Path) -> None:
    make_trace(tmp_path, [{}, {"t_submit": 1_000_000}])
    path = experiment_file(tmp_path, axes={"seed": [1, 2]})
    one = ["run", str(path), "--only", "seed=1", "-j", "1"]
    for name, hash_seed in (("a", "1"), ("b", "2")):
        subprocess.run(
            [sys.executable, "-m", "ksched", *one, "-o", str(tmp_path / name)],
            env=os.environ | {"KSCHED_EVENTS": str(tmp_path / f"{name}.log"), "PYTHONHASHSEED": hash_seed},
            check=True,
            capture_output=True,
        )
    assert first_difference(tmp_path / "a.log", tmp_path / "b.log") is None
    assert "ksched.cluster.scheduler.loop.SchedulingLoop._begin_cycle" in (tmp_path / "a.log").read_text()

    def both(output: str, events: str) -> int:
        arguments = ["run", str(path), "-j", "1", "-o", str(tmp_path / output), "--events", str(tmp_path / events)]
        result = CliRunner().invoke(app, arguments)
        if isinstance(result.exception, InputError):
            raise result.exception
        return result.exit_code

    assert both("both", "logs") == 0
    assert {log.name for log in (tmp_path / "logs").iterdir()} == {
        run.name for run in (tmp_path / "both" / "runs").iterdir()
    }
    with pytest.raises(InputError, match="folder"):
        both("again", "a.log")
