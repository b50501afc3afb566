"""The query parameter ``labelSelector``."""

from __future__ import annotations

from ksched.cluster.apiserver.errors import bad_request
from ksched.cluster.apiserver.selection import LabelTest
from ksched.objects.machinery.selectors import requirement_matches
from ksched.objects.selector_syntax import parse_selector


def parse_labels(text: str) -> LabelTest:
    """Parse a label selector into a predicate, or raise ApiError 400."""
    try:
        requirements = parse_selector(text)
    except ValueError as error:
        raise bad_request(str(error)) from None
    return lambda labels: all(requirement_matches(op, values, labels.get(key)) for key, op, values in requirements)
