"""The column ``top`` holds the weighted scores of each decision's five best nodes."""

from __future__ import annotations

from ksched.framework import Decision, Outcome
from ksched.framework.decisions import Candidate, Ranking
from ksched.runs.recording.decision_details import TopLog
from tests.unit.framework.build import pod


def test_rankings_of_different_shapes_share_a_column() -> None:
    tops = [
        Ranking(["a", "b"], [19, 14], (("P", 2), ("Q", 3)), [5, 4, 3, 2]),
        (),
        (Candidate("c", 7, {"Q": 7}),),
        Ranking(list("uvwxyz"), [1] * 6, (), []),
    ]
    log = TopLog()
    log.extend(Decision(pod(), Outcome.SCHEDULED, 0, 1, 9, 9, top=top) for top in tops)
    assert [[tuple(one.values()) for one in top] for top in log.to_arrow().to_pylist()] == [
        [("a", 19, [("P", 10), ("Q", 9)]), ("b", 14, [("P", 8), ("Q", 6)])],
        [],
        [("c", 7, [("Q", 7)])],
        [(node, 1, []) for node in "uvwxy"],
    ]
    assert tops[0] == (Candidate("a", 19, {"P": 10, "Q": 9}), Candidate("b", 14, {"P": 8, "Q": 6}))
