"""Vectorized matching of node selectors.

Upstream: staging/src/k8s.io/component-helpers/scheduling/corev1/nodeaffinity/nodeaffinity.go. Requirements on labels
are evaluated once per distinct label value, not per node.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from functools import partial
from operator import eq

import numpy as np

from ksched.errors import nearest
from ksched.objects import NodeSelector, NodeSelectorRequirement, NodeSelectorTerm, PodSpec, requirement_matches
from ksched.objects.machinery.selectors import IN, METADATA_NAME, NOT_IN, field_matches
from ksched.tables import NodeView
from ksched.tables.arrays import BoolArray


def selected_by(spec: PodSpec, nodes: NodeView) -> BoolArray:
    """Return the nodes that match the pod's nodeSelector and required node affinity, bool[n]."""
    matching = labels_match(spec.node_selector, nodes)
    required = spec.required_nodes
    return matching if required is None else matching & selector_matches(required, nodes)


def labels_match(selector: Mapping[str, str], nodes: NodeView) -> BoolArray:
    """Return the nodes with every label of a nodeSelector, bool[n]; an empty one matches all."""
    matching = np.ones(len(nodes), dtype=np.bool_)
    for key, wanted in selector.items():
        matching &= nodes.per_label(key, partial(eq, wanted), np.bool_)
    return matching


def selector_matches(selector: NodeSelector, nodes: NodeView) -> BoolArray:
    """Return the nodes that match any term, bool[n]; none if there are no terms."""
    matching = np.zeros(len(nodes), dtype=np.bool_)
    for term in selector.node_selector_terms:
        matching |= term_matches(term, nodes)
    return matching


def term_matches(term: NodeSelectorTerm, nodes: NodeView) -> BoolArray:
    """Return the nodes that match every requirement, bool[n]; none for an empty term."""
    if not term.match_expressions and not term.match_fields:
        return np.zeros(len(nodes), dtype=np.bool_)
    matching = np.ones(len(nodes), dtype=np.bool_)
    for requirement in term.match_expressions:
        matching &= _label_matches(requirement, nodes)
    for requirement in term.match_fields:
        matching &= _field_matches(requirement, nodes)
    return matching


def unmatched(term: NodeSelectorTerm, labels: Mapping[str, str], node_name: str) -> str:
    """Describe the requirements of a term that a node fails."""
    wanted = [
        f"label {_shown(r)} ({has(r.key or '', labels)})"
        for r in term.match_expressions
        if not requirement_matches(r.operator, r.values, labels.get(r.key or ""))
    ]
    wanted += [f"field {_shown(r)}" for r in term.match_fields if not field_matches(r, node_name)]
    return " and ".join(wanted) or "an empty term, which matches nothing"


def wording(term: NodeSelectorTerm) -> str:
    """Format a term as ``zone In [a, b] and disk Exists``."""
    return " and ".join(_shown(requirement) for requirement in (*term.match_expressions, *term.match_fields))


def has(key: str, labels: Mapping[str, str]) -> str:
    """Describe a node's value for a label."""
    if key in labels:
        return f"it has {key}={labels[key]}"
    close = nearest(key, labels)
    return f"it has none, but {close}={labels[close]}" if close else "it has none"


def _shown(requirement: NodeSelectorRequirement) -> str:
    values = f" [{', '.join(requirement.values)}]" if requirement.values else ""
    return f"{requirement.key} {requirement.operator}{values}"


def named_nodes(terms: Sequence[NodeSelectorTerm]) -> frozenset[str] | None:
    """Return the only nodes that can match because every term asks for nodes by name; None where one does not.

    May name nodes that do not exist, and is empty where the terms contradict themselves.
    """
    union: set[str] = set()
    for term in terms:
        wanted = [set(r.values) for r in term.match_fields if r.key == METADATA_NAME and r.operator == IN]
        if not wanted:
            return None
        union |= set.intersection(*wanted)
    return frozenset(union) if terms else None


def _label_matches(requirement: NodeSelectorRequirement, nodes: NodeView) -> BoolArray:
    operator, values = requirement.operator, requirement.values
    return nodes.per_label(requirement.key or "", lambda value: requirement_matches(operator, values, value), np.bool_)


def _field_matches(requirement: NodeSelectorRequirement, nodes: NodeView) -> BoolArray:
    operator, values = requirement.operator, requirement.values
    if requirement.key != METADATA_NAME or operator not in (IN, NOT_IN) or len(values) != 1:
        # Nothing else is a valid field selector: upstream cannot parse the term then, and it matches nothing.
        return np.zeros(len(nodes), dtype=np.bool_)
    equal: BoolArray = nodes.names == values[0]
    return equal if operator == IN else ~equal
