"""The namespaces and priority classes that kube-apiserver creates at start-up."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from ksched.objects.apis.scheduling import SYSTEM_CLASSES, PriorityClass
from ksched.objects.core.namespace import Namespace
from ksched.objects.machinery.meta import ObjectMeta

if TYPE_CHECKING:
    from ksched.cluster.apiserver.server import ApiServer

SYSTEM_NAMESPACES = ("kube-system", "kube-public", "kube-node-lease", "default")
_PRIORITY_CLASSES = {
    "system-node-critical": "Used for system critical pods that must not be moved from their current node.",
    "system-cluster-critical": (
        "Used for system critical pods that must run in the cluster, but can be moved to another node if necessary."
    ),
}
"""The descriptions of the system priority classes."""


def begin(api: ApiServer) -> None:
    """Serve every kind that admission reads, and create the initial objects."""
    from ksched.objects.unsimulated import UNSIMULATED  # most runs do without these models

    for kind in UNSIMULATED:
        api.serve(kind)
    for name in SYSTEM_NAMESPACES:
        api.create(Namespace(metadata=ObjectMeta(name=name)), _made)
    for name, description in _PRIORITY_CLASSES.items():
        meta = ObjectMeta(name=name)
        api.create(PriorityClass(metadata=meta, value=SYSTEM_CLASSES[name], description=description), _made)


def _made(result: Any, error: Exception | None) -> None:
    assert error is None, error
