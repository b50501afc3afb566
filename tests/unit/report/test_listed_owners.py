"""The eight owners with most jobs are listed, and those that a primary metric names."""

from types import SimpleNamespace

import pyarrow as pa
import pytest

from ksched.report.data.owners import SharedOwners


@pytest.mark.parametrize(
    ("users", "primary", "listed"),
    [
        ("abcdefghi", [], "abcdefghi"),
        ("abcdefghij", [], "abcdefgh"),
        ("abcdefghijj", [], "jabcdefg"),
        ("abcdefghij", ["makespan", "waiting_by_user_mean.j", "waiting_by_queue_mean.i"], "abcdefghj"),
    ],
)
def test_the_others_are_joined_only_if_there_are_several(users, primary, listed):
    nobody = pa.nulls(len(users), pa.string())
    submitters = pa.table({"user": list(users), "tenant": nobody, "queue": nobody})
    run = SimpleNamespace(trace={}, counts=["submitters"], experiment={"primary": primary}, arrow=lambda *_: submitters)
    assert SharedOwners([run]).listed["user"] == list(listed)
