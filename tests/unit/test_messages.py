"""The matcher for messages rejects wrong facts."""

import pytest

from tests.unit.messages import Mentions


@pytest.mark.parametrize("wrong", ["n10 has 4", "n1 has 14", "n1 has 4.5", "n1 has 0.4", "4 on n1", "n1", None])
def test_facts_match_whole_and_in_order(wrong: str | None) -> None:
    texts = [wrong, "node n1\nhas 4."]
    assert [text == Mentions("n1", "4") for text in texts] == [False, True]
