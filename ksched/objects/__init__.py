"""Kubernetes objects: models of the kinds, quantities, selectors, defaults, validation, and reading of manifests.

Where to change what:

- To add a kind of object: a model and its ``Kind`` in this package.
- To name a custom resource that is not modelled: ``unmodelled.py``.
- To label modelled nodes: ``node_labels.py``.
"""

from ksched.objects.core.defaulting import default_pod_spec
from ksched.objects.core.tolerations import find_untolerated, tolerates
from ksched.objects.core.volumes import Volume
from ksched.objects.gpu import GpuRequest, NodeDevices, device_indices, gpu_request, node_devices
from ksched.objects.kinds import *
from ksched.objects.kinds import KINDS, default, validate
from ksched.objects.machinery.base import IdentityCache, KubeModel
from ksched.objects.machinery.meta import *
from ksched.objects.machinery.quantity import Quantity
from ksched.objects.machinery.selectors import *
from ksched.objects.machinery.selectors import LabelSelectorMatcher, node_selector_matches, requirement_matches
from ksched.objects.manifests import ManifestWarning, UnknownFieldWarning, parse, read_manifests
from ksched.objects.resources import (
    CPU,
    EPHEMERAL_STORAGE,
    MEMORY,
    PODS,
    allocatable_amounts,
    amount,
    is_sidecar,
    pod_nonzero_requests,
    pod_requests,
    shown,
)

__all__ = [
    "CPU",
    "EPHEMERAL_STORAGE",
    "KINDS",
    "MEMORY",
    "PODS",
    "GpuRequest",
    "IdentityCache",
    "LabelSelectorMatcher",
    "ManifestWarning",
    "NodeDevices",
    "Quantity",
    "UnknownFieldWarning",
    "Volume",
    "allocatable_amounts",
    "amount",
    "default",
    "default_pod_spec",
    "device_indices",
    "find_untolerated",
    "gpu_request",
    "is_sidecar",
    "node_devices",
    "node_selector_matches",
    "parse",
    "pod_nonzero_requests",
    "pod_requests",
    "read_manifests",
    "requirement_matches",
    "shown",
    "tolerates",
    "validate",
]
# Also export the models of all kinds and their nested types.
__all__ += sorted(
    name
    for name, value in globals().items()
    if isinstance(value, type) and issubclass(value, KubeModel) and name not in __all__
)
