"""A policy as a configuration, for tests that build a scheduler themselves."""

from ksched.experiments.inspection.chosen_policy import choose_policy
from ksched.runs.policies import ClusterTraits, complete


def configuration_of(given, name=None, kubernetes=None):
    """Read a policy, and load it for a cluster that needs no further plugins."""
    return complete(choose_policy(given, name), ClusterTraits(), kubernetes).load()
