"""Installs the PodGroup resource of scheduler-plugins where the scheduler's profile reads it."""

from __future__ import annotations

from ksched.cluster.cluster import Cluster
from ksched.framework.events import COSCHEDULING_GROUP_CHANGE
from ksched.objects.apis.coscheduling import CoschedulingGroup
from ksched.objects.apis.definitions import CustomResourceDefinition


def install_definition(cluster: Cluster) -> None:
    """Create the CustomResourceDefinition, which applying upstream's own replaces."""
    if not any(scheduler.queue.awaits(COSCHEDULING_GROUP_CHANGE) for scheduler in cluster.schedulers):
        return
    model = CoschedulingGroup
    group, _, version = model.API_VERSION.partition("/")
    schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
    spec = {
        "group": group,
        "scope": "Namespaced",
        "names": {"kind": model.KIND, "plural": model.PLURAL, "shortNames": list(model.SHORT_NAMES)},
        "versions": [
            {"name": version, "served": True, "storage": True, "schema": schema, "subresources": {"status": {}}}
        ],
    }
    definition = CustomResourceDefinition.model_validate(
        {"metadata": {"name": f"{model.PLURAL}.{group}"}, "spec": spec}
    )
    cluster.api.create(definition, lambda result, error: None)  # a snapshot may have brought it
