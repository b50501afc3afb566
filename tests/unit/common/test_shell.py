"""Words of printed commands."""

import subprocess
import sys
from pathlib import Path

import pytest

from ksched.common.shell import quoted


@pytest.mark.skipif(sys.platform == "win32", reason="needs sh")
@pytest.mark.parametrize(
    "word", ["plain/a.csv", "my trace (v2)", "it's", '"a"', "$HOME", "a;b", "*", "~x", "#1", "é", ""]
)
def test_a_shell_passes_a_word_on_unchanged(word):
    done = subprocess.run(["sh", "-c", f"printf '<%s>' {quoted(word)}"], capture_output=True, check=True)
    assert done.stdout.decode() == f"<{word}>"


def test_a_path_is_not_taken_for_an_option():
    assert Path(quoted(Path("-x"))) == Path("-x")
    assert quoted(Path("-x")).startswith(".")


def test_windows_gets_double_quotes(monkeypatch):
    monkeypatch.setattr(sys, "platform", "win32")
    monkeypatch.setattr("os.sep", "\\")
    assert [quoted(word) for word in (r"C:\a\b.csv", r"C:\my files", "a&b")] == [
        r"C:\a\b.csv",
        r'"C:\my files"',
        '"a&b"',
    ]
