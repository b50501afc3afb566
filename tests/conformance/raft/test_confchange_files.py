"""etcd's own tests of membership changes: the configuration after each, or why it is refused."""

from __future__ import annotations

from pathlib import Path

import pytest

from ksched.cluster.etcd.raft import ConfChangeRefused
from ksched.cluster.etcd.raft.progress import ProgressTracker

from .conf_changes import parse_changes
from .datadriven import Case, check, files
from .describe import describe_progress


class _Changes:
    """A configuration to which one change after the other is made; each command is one entry of the log."""

    def __init__(self) -> None:
        self.tracker = ProgressTracker(max_inflight=10)
        self.last_index = 0

    def run(self, case: Case) -> str:
        assert case.command == "simple"
        self.last_index += 1
        try:
            changed = self.tracker.configuration.changed(parse_changes(case.input))
        except ConfChangeRefused as error:
            return str(error)
        self.tracker.switch(changed, self.last_index - 1)
        members = {"voters": changed.voters, "learners": changed.learners}
        listed = " ".join(f"{name}=({' '.join(map(str, sorted(ids)))})" for name, ids in members.items() if ids)
        return f"{listed}\n{describe_progress(self.tracker)}"


@pytest.mark.data
@pytest.mark.parametrize("path", files("confchange", without="joint_"))
def test_membership_changes_come_to_what_etcd_makes_of_them(path: Path) -> None:
    check(path, _Changes().run)
