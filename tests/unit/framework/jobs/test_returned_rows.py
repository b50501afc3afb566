"""A job policy that returns what ``plan.fill`` returned."""

import pytest

from ksched.errors import PluginError
from ksched.testing import Cluster, make_pod


class ReturnsRows:
    name = "ReturnsRows"

    def plan_jobs(self, plan, jobs, nodes):
        return plan.fill(plan.order)


def test_the_error_says_to_remove_the_return():
    cluster = Cluster(1, plugins=[ReturnsRows])
    with pytest.raises(PluginError, match="remove the return"):
        cluster.apply(make_pod("web"))
        cluster.until("web is Running")
