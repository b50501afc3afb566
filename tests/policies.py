"""A policy as a configuration, for tests that build a scheduler themselves."""

from ksched.policies import ClusterTraits, complete, read_policy


def configuration_of(given, name=None, kubernetes=None):
    """Read a policy, and load it for a cluster that needs no further plugins."""
    return complete(read_policy(given, name), ClusterTraits(), kubernetes).load()
