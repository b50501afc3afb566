"""Recorded HTTP sessions with kube-apiserver v1.36.2: every answer is equal, but for deviations that have a name."""

from __future__ import annotations

from collections import Counter
from pathlib import Path

import pytest

from ksched.testing.conformance.recordings import read_sessions
from ksched.testing.conformance.sessions import DEVIATIONS, replay

RECORDED = Path(__file__).parent / "data" / "apiserver-1.36.jsonl.gz"
REQUESTS = 3621
"""Those that are neither setup nor marked as unstable by the recording."""


@pytest.mark.slow
def test_the_modelled_api_server_answers_as_kube_apiserver_did() -> None:
    answers = list(replay(read_sessions(RECORDED)))
    assert len(answers) == REQUESTS
    wrong = [answered for answered in answers if not answered.agrees and not answered.deviation]
    assert not wrong, "\n".join(f"{one.session} {one.step} {one.request}: {one.differences[0]}" for one in wrong[:20])
    named = Counter(answered.deviation for answered in answers if not answered.agrees)
    assert named.keys() == {deviation.name for deviation in DEVIATIONS}
    assert named.total() <= 4


def test_a_changed_recording_is_noticed() -> None:
    session = next(read_sessions(RECORDED))
    answer = next(step["answer"] for step in session["steps"] if not step.get("setup"))
    answer["body"]["metadata"]["labels"]["changed"] = "1"
    assert [answered.agrees for answered in replay([session])].count(False) == 1
