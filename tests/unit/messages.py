"""Match ksched's own messages by their key facts, so that rewording a message does not break its test."""

import re
from collections.abc import Mapping


def pattern(*facts: str) -> str:
    """Build a regular expression for ``facts`` in order, none of them part of a longer word or number."""
    start, end = r"(?<!\w)(?<!\d\.)", r"(?!\w|\.\d)"
    return "(?s)" + ".*".join(start + re.escape(fact) + end for fact in facts)


class Mentions:
    """A value equal to any string that contains the given facts in order."""

    def __init__(self, *facts: str) -> None:
        self.facts = facts

    def __eq__(self, text: object) -> bool:
        return isinstance(text, str) and re.search(pattern(*self.facts), text) is not None

    def __repr__(self) -> str:
        return f"Mentions{self.facts}"


def count_of(counts: Mapping[str, int], *facts: str) -> int:
    """Return the count of the only message that mentions ``facts``."""
    (count,) = (count for message, count in counts.items() if message == Mentions(*facts))
    return count
