"""etcd's own interaction tests: every message and every Ready of the members is compared."""

from __future__ import annotations

from pathlib import Path

import pytest

from .datadriven import check, files
from .environment import Environment

# Asynchronous writes, ForgetLeader, joint configurations, and options that the model never sets.
_NOT_MODELLED = r"async_|forget_leader|confchange_.*(disable_validation|stepdown|double|explicit|replace_leader)"


@pytest.mark.data
@pytest.mark.parametrize("path", files("interaction", without=_NOT_MODELLED))
def test_members_do_exactly_what_etcd_members_do(path: Path) -> None:
    check(path, Environment().run)
