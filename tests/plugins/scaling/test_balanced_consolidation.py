"""The rule against values that are worked out from upstream's formula."""

import numpy as np

from ksched.framework import ConsolidationProposal
from ksched.framework.configure.registry import find
from ksched.tables import NodeView
from ksched.testing import make_node, make_table


def is_balanced(leaving, saving, **args):
    """Pool a has a price of 4 and a disruption cost of 20. Pool b has 6 and 4."""
    described = zip("aaaabb", (1, 1, 1, 1, 3, 3), strict=True)
    table = make_table(
        [
            make_node(f"n{i}", labels={"karpenter.sh/nodepool": pool}, price=price)
            for i, (pool, price) in enumerate(described)
        ]
    )
    costs = np.array([1.0, 3, 5, 11, 2, 2])
    proposal = ConsolidationProposal(NodeView(table, leaving), (), None, saving, 0, int, lambda: costs)
    return find("BalancedConsolidation").make(args).accept_consolidation(proposal, NodeView(table))


def test_balanced_weighs_the_shares_of_each_pool():
    assert is_balanced([2], 0.5)  # (0.5 / 4) / (5 / 20) is exactly 1/2
    assert not is_balanced([2], 0.49)
    assert not is_balanced([2], 0.99, k=1)
    assert not is_balanced([3], 1)  # (1 / 4) / (11 / 20)
    assert is_balanced([0], 1, k=0.01)  # an empty node
    # A quarter of the saving is a's, which scores 0.625. Pool b scores (1.125 / 6) / (2 / 4).
    assert not is_balanced([1, 4], 1.5)
    assert is_balanced([1, 4], 1.5, pools=["a"])
