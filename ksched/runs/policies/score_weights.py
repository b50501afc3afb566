"""Find the scores of a policy whose weights ``--arg`` can set."""

from __future__ import annotations

from typing import NamedTuple

from ksched.framework import default_configuration
from ksched.framework.configure import registry
from ksched.framework.configure.registry import SCORING_STRATEGIES
from ksched.runs.policies.names import expand_profile_name
from ksched.runs.policies.reading import Policy


class Scores(NamedTuple):
    """The scores of a policy.

    Attributes:
        weights: The value of its key ``score`` that changes nothing.
        references: The key in ``score`` for each score's name, including the default scores if it keeps them.
        named: The names of the scores that the policy names itself.
    """

    weights: dict[str, int]
    references: dict[str, str]
    named: list[str]


def scores_of(policy: Policy) -> Scores:
    """List the scores of a policy that is given by names or in the short form."""
    keys = expand_profile_name(policy.fragment.model_dump(exclude_unset=True), policy.folder, policy.where)
    plugins = keys.get("plugins") or []
    written = [*plugins, *(policy.fragment.score or ())]
    weights = keys.get("score")
    if weights is None:  # a strategy stands for all default scores
        strategy = next((name for name in plugins if name in SCORING_STRATEGIES), "LeastAllocated")
        weights = {strategy: 1}

    references = {}
    for reference in (*plugins, *weights):
        if reference in SCORING_STRATEGIES:
            references[reference] = reference
            continue
        plugin = registry.find(reference, base=policy.folder, where=policy.where)
        if plugin.record.implements("score"):
            references[plugin.name] = reference
    named = [name for name, reference in references.items() if reference in written]
    if references.keys() & SCORING_STRATEGIES:
        for entry in default_configuration().profiles[0].listed["score"]:
            references.setdefault(entry.plugin.name, entry.plugin.name)
    return Scores(weights, references, named)
