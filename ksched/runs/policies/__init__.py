"""What a policy means. Every command and function that takes a policy goes through these two steps.

1. :func:`read_policy` turns any spelling into a :class:`Policy`: names such as ``fcfs+best-fit``, a plugin's file, a
   fragment or its file, or a KubeSchedulerConfiguration. Classes and instances first
   become files (:mod:`~ksched.runs.policies.python_objects`), so that a worker process can read them too.
2. :func:`complete` adds what the policy needs on a cluster with given :class:`ClusterTraits`, and says why.

``fragment`` has the keys of a policy, ``names`` and ``expansion`` translate them to a scheduler configuration, and
``export`` writes that for a real kube-scheduler.
"""

from ksched.runs.policies.cluster_traits import ANY_CLUSTER, ClusterTraits
from ksched.runs.policies.completion import CompletedPolicy, complete
from ksched.runs.policies.fragment import PolicyFragment
from ksched.runs.policies.reading import Policy, names_of, policy_of, read_policy

__all__ = [
    "ANY_CLUSTER",
    "ClusterTraits",
    "CompletedPolicy",
    "Policy",
    "PolicyFragment",
    "complete",
    "names_of",
    "policy_of",
    "read_policy",
]
