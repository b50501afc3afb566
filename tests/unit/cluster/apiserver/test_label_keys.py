"""What the api-server makes of matchLabelKeys when a pod is created, in two versions of Kubernetes."""

from __future__ import annotations

from typing import Any

import pytest

from ksched.testing import Cluster, make_pod

RULES: dict[str, Any] = {
    "affinity": {
        "podAntiAffinity": {
            "requiredDuringSchedulingIgnoredDuringExecution": [
                {
                    "topologyKey": "kubernetes.io/hostname",
                    "labelSelector": {"matchLabels": {"app": "web"}},
                    "matchLabelKeys": ["rev"],
                    "mismatchLabelKeys": ["team", "absent"],
                }
            ]
        }
    },
    "topologySpreadConstraints": [
        {
            "topologyKey": "kubernetes.io/hostname",
            "maxSkew": 1,
            "whenUnsatisfiable": "ScheduleAnyway",
            "labelSelector": {"matchLabels": {"app": "web"}},
            "matchLabelKeys": ["rev"],
        }
    ],
}


def created(version: str, *revisions: str) -> list[Any]:
    """Pods of one template as the api-server holds them, one a revision."""
    cluster = Cluster(1, options={"kubernetes": version})
    pod = make_pod("p", **RULES)
    for number, revision in enumerate(revisions):
        labels = {"app": "web", "rev": revision, "team": "a"}
        meta = pod.metadata.replaced(name=f"p{number}", labels=labels)
        cluster.apply(pod.replaced(metadata=meta))
    return [cluster.pods()[f"default/p{number}"] for number in range(len(revisions))]


def merged(selector: Any) -> list[tuple[str, str, tuple[str, ...]]]:
    return [(rule.key, rule.operator, rule.values) for rule in selector.match_expressions]


@pytest.mark.parametrize(
    ("version", "affinity", "spread"),
    [
        ("1.30", [], []),
        ("1.31", [("rev", "In", ("1",)), ("team", "NotIn", ("a",))], []),
        ("1.36", [("rev", "In", ("1",)), ("team", "NotIn", ("a",))], [("rev", "In", ("1",))]),
    ],
)
def test_label_keys_become_rules_of_the_selectors(version: str, affinity: list, spread: list) -> None:
    (pod,) = created(version, "1")
    (term,) = pod.spec.affinity.pod_anti_affinity.required_during_scheduling_ignored_during_execution
    assert merged(term.label_selector) == affinity
    assert merged(pod.spec.topology_spread_constraints[0].label_selector) == spread


def test_pods_of_one_template_share_a_spec_as_long_as_these_labels_are_equal() -> None:
    first, second, third = created("1.36", "1", "1", "2")
    assert first.spec.affinity is second.spec.affinity
    assert merged(third.spec.topology_spread_constraints[0].label_selector) == [("rev", "In", ("2",))]
