"""The rule by which kube-proxy chooses a Service's pod."""

from __future__ import annotations

from collections.abc import Mapping
from enum import StrEnum
from typing import Any, NamedTuple

from ksched.objects.core.networking import Service, has_auto_topology
from ksched.objects.wellknown import ROUTING_FIELDS, TOPOLOGY_ANNOTATIONS


class Routing(StrEnum):
    """Each value completes "kube-proxy sends a request to ..."."""

    RANDOM = "a random replica"
    SAME_ZONE = "the caller's zone first"
    SAME_NODE = "the caller's node first, then its zone"
    ONLY_NODE = "the caller's node only"
    HEALTH_CHECKED = "a replica on the node that a load balancer chose among those with one"
    HINTED = "the replicas that topology-aware hints assign to the caller's zone"


_DISTRIBUTIONS = {
    "PreferClose": Routing.SAME_ZONE,
    "PreferSameZone": Routing.SAME_ZONE,
    "PreferSameNode": Routing.SAME_NODE,
}


class ServiceRules(NamedTuple):
    """What decides the routing of a Service: the ``ROUTING_FIELDS`` of its spec, and whether it asks for hints."""

    distribution: str = ""
    is_local_inside: bool = False
    is_local_outside: bool = False
    has_hints: bool = False

    @classmethod
    def of_spec(cls, spec: Mapping[str, Any]) -> ServiceRules | None:
        """Read the fields of a spec; None if it has none that concerns routing."""
        if spec.keys().isdisjoint(ROUTING_FIELDS):
            return None
        distribution, inside, outside = map(spec.get, ROUTING_FIELDS)
        return cls(distribution or "", inside == "Local", outside == "Local")

    @classmethod
    def of_service(cls, service: Service) -> ServiceRules:
        """Read a Service's own rules."""
        return (cls.of_spec(service.spec.to_dict()) or cls())._replace(has_hints=has_auto_topology(service))

    def spec(self, *, is_exposed: bool) -> dict[str, str]:
        """Return the fields of a Service with these rules. Only an exposed one may have an external policy."""
        spec = {}
        if self.distribution:
            spec["trafficDistribution"] = self.distribution
        if self.is_local_inside:
            spec["internalTrafficPolicy"] = "Local"
        if self.is_local_outside and is_exposed:
            spec["externalTrafficPolicy"] = "Local"
        return spec

    @property
    def annotations(self) -> dict[str, str]:
        """The annotations of a Service with these rules."""
        return {TOPOLOGY_ANNOTATIONS[-1]: "Auto"} if self.has_hints else {}

    def routing(self, *, outside: bool) -> Routing:
        """Return the rule for pods, or for clients ``outside``, in upstream's order of precedence."""
        if self.is_local_outside if outside else self.is_local_inside:
            return Routing.ONLY_NODE
        if self.has_hints:
            return Routing.HINTED
        return _DISTRIBUTIONS.get(self.distribution, Routing.RANDOM)
