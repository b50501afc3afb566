"""Pods of other revisions: during a rollout, selectors of a Deployment's pods match its old ReplicaSets too."""

from __future__ import annotations

from collections.abc import Callable

from ksched.objects import LabelSelectorMatcher
from ksched.objects.wellknown import TEMPLATE_HASH_LABEL
from ksched.tables import PodSelector, PodView


def other_revisions(pod: PodView, selector: PodSelector, pods: int, count: Callable[[PodSelector], int]) -> str:
    """Return the remedy if ``selector`` matches ``pods`` of another revision than ``pod``, else ""."""
    own = pod.labels.get(TEMPLATE_HASH_LABEL)
    if own is None or any(TEMPLATE_HASH_LABEL in matcher.keys for matcher in selector.matchers):
        return ""
    matchers = (*selector.matchers, LabelSelectorMatcher({TEMPLATE_HASH_LABEL: own}))
    others = pods - count(PodSelector(matchers, selector.namespaces, terminating=selector.terminating))
    if others <= 0:
        return ""
    return f"; {others} of another revision, which matchLabelKeys: [{TEMPLATE_HASH_LABEL}] would leave out"
