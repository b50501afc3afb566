"""An unchanged report is not drawn again; what changed is seen in files, whatever their times."""

from __future__ import annotations

import os
from pathlib import Path

import pytest

from ksched.report.cache import Printed, chart_library, is_cacheable, load_summary, store_summary
from ksched.report.own_report import own_report


@pytest.fixture
def results(tmp_path: Path) -> Path:
    for name, text in {
        "experiment.yaml": "name: a\n", "plan.json": "{}", "runs/1/run.json": "{}",
    }.items():  # fmt: skip
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text)
    own_report(tmp_path / "report").replace({"index.html": b"page"})
    store_summary(tmp_path, Printed("table", 80))
    return tmp_path


@pytest.mark.slow
def test_an_unchanged_report_is_kept_whatever_the_clock_says(results: Path) -> None:
    for path in results.rglob("*"):
        os.utime(path, (0, 0))
    assert load_summary(results) == Printed("table", 80)


CHANGES = {
    "another run": ("runs/2/run.json", "{}"),
    "a run made again": ("runs/1/run.json", '{"seed": 2}'),
    "another question": ("experiment.yaml", "name: a\nquestion: why?\n"),
    "a damaged note": ("summary.cache", "{"),
    "an edited page": ("report/index.html", "mine"),
}


@pytest.mark.slow
@pytest.mark.parametrize(("file", "text"), CHANGES.values(), ids=CHANGES)
def test_a_changed_one_is_drawn_again(results: Path, file: str, text: str) -> None:
    (results / file).parent.mkdir(exist_ok=True)
    (results / file).write_text(text)
    assert load_summary(results) is None


def test_metrics_of_ones_own_may_read_anything() -> None:
    assert is_cacheable({}) and not is_cacheable({"metrics": ["mine.py:waste"]})


def test_the_chart_library_is_bundled_once_unless_its_file_is_damaged(tmp_path: Path, monkeypatch) -> None:
    monkeypatch.setenv("KSCHED_CACHE", str(tmp_path / "ksched"))
    monkeypatch.setattr("vl_convert.javascript_bundle", iter(["first", "second", "third"]).__next__)
    assert chart_library() == chart_library() == "first"
    (file,) = (tmp_path / "ksched").iterdir()
    file.write_bytes(file.read_bytes()[:-1])
    assert chart_library() == "second"
    monkeypatch.setenv("KSCHED_CACHE", str(file))  # not a directory, so nothing can be written
    assert chart_library() == "third"
