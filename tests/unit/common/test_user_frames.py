"""The place that an error names is the innermost frame of the user's code that ksched has called."""

import os
import sys

import pytest

import ksched
from ksched.common import user_frames
from ksched.common.user_frames import interrupted, is_user_frame, plugin_place

OWN = ksched.__file__
MINE = os.path.join(os.sep, "study", "mine.py")
STANDARD = os.__file__
INSTALLED = os.path.join(os.sep, "env", "site-packages", "theirs", "module.py")


def called_from(*files, last=lambda: sys._getframe(1)):
    """Call ``last`` through a function in each file, the outermost first."""
    for depth, file in reversed(list(enumerate(files))):
        names = {"__name__": "theirs.module", "inner": last}
        exec(compile(f"def call{depth}(): return inner()", file, "exec"), names)
        last = names[f"call{depth}"]
    return last()


@pytest.mark.parametrize("file", [OWN, STANDARD, INSTALLED, "<frozen runpy>", MINE])
def test_only_the_users_files_count(monkeypatch, file):
    monkeypatch.setattr(user_frames, "_plugin_packages", set())
    assert is_user_frame(called_from(file)) == (file == MINE)
    user_frames.note_plugin_module("theirs.plugin")
    assert is_user_frame(called_from(file)) == (file != OWN)


@pytest.mark.parametrize(
    ("files", "depth"),
    [((OWN, MINE), 1), ((OWN, MINE, MINE, STANDARD), 2), ((OWN, MINE, OWN), 1), ((MINE, MINE), None)],
)
def test_the_innermost_call_is_named(files, depth):
    assert plugin_place(called_from(*files)) == ("" if depth is None else f"call{depth} (mine.py:1)")


def test_an_interruption_names_the_place_of_its_worker_before_its_own():
    error = KeyboardInterrupt()
    assert interrupted(error) == "interrupted"
    error.add_note("score (mine.py:7)")
    assert interrupted(error) == "interrupted in score (mine.py:7)"
