"""ksched's own admission plugin: it applies the input limit on replicas to the clients of a running cluster."""

from __future__ import annotations

from typing import Any

from ksched.cluster.apiserver.admission.plugin import Plugin, refused
from ksched.errors import InputError
from ksched.objects.manifests import check_replicas


class ReplicaLimit(Plugin):
    """Refuses a workload whose pods would exhaust the memory of the process, which kube-apiserver would accept."""

    resources = (
        "replicationcontrollers",
        *(f"{name}.apps" for name in ("deployments", "replicasets", "statefulsets")),
        *(f"{name}.batch" for name in ("jobs", "cronjobs")),
    )
    only_strict = True

    def check(self, obj: Any, old: Any | None) -> None:
        try:
            check_replicas([obj], None)
        except InputError as error:
            raise refused(obj, f"{error.message} that ksched simulates") from None
