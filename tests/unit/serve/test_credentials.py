"""The kubeconfig of a served cluster."""

import stat
import sys
from pathlib import Path

import pytest

from ksched.serve.credentials import write_kubeconfig


@pytest.mark.skipif(sys.platform == "win32", reason="Windows has no file modes")
def test_only_the_owner_may_read_a_kubeconfig(tmp_path: Path) -> None:
    path = tmp_path / "kubeconfig"
    for token in ("first", "second"):
        write_kubeconfig(path, "https://127.0.0.1:1", None, token)
        assert token in path.read_text() and stat.S_IMODE(path.stat().st_mode) == 0o600
        path.chmod(0o644)
    assert list(tmp_path.iterdir()) == [path]
