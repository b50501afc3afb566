"""The index of disruption budgets finds what a test of every budget would."""

import pytest

from ksched.framework.listers import Listers
from ksched.framework.preempt.budgets import budgets_selecting
from ksched.objects import LabelSelectorMatcher, PodDisruptionBudget

SELECTORS = [
    {"matchLabels": {"app": "web", "tier": "front"}},
    {"matchLabels": {"tier": "front"}},
    {"matchExpressions": [{"key": "app", "operator": "In", "values": ["web"]}]},
    {"matchExpressions": [{"key": "app", "operator": "NotIn", "values": ["web"]}]},
    {},
    None,
]


@pytest.mark.parametrize("labels", [{}, {"app": "web"}, {"tier": "front", "app": "web"}, {"app": "db"}])
def test_the_same_budgets_in_the_same_order_also_after_updates(labels):
    objects = Listers()
    for selectors in (SELECTORS, SELECTORS[::-1]):
        for number, selector in enumerate(selectors):
            for namespace in ("default", "other"):
                metadata = {"name": f"b{number}", "namespace": namespace}
                objects.put(PodDisruptionBudget.model_validate({"metadata": metadata, "spec": {"selector": selector}}))
        budgets = objects.list(PodDisruptionBudget, "default")
        expected = [budget for budget in budgets if LabelSelectorMatcher(budget.spec.selector).matches(labels)]
        assert list(budgets_selecting(objects, None, labels)) == expected
