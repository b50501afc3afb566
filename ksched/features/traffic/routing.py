"""The rule by which kube-proxy chooses a Service's pod."""

from __future__ import annotations

from collections.abc import Mapping
from enum import StrEnum
from typing import Any


class Routing(StrEnum):
    """Each value completes "kube-proxy sends a request to ..."."""

    RANDOM = "a random replica"
    SAME_ZONE = "the caller's zone first"
    SAME_NODE = "the caller's node first, then its zone"
    ONLY_NODE = "the caller's node only"


_DISTRIBUTIONS = {
    "PreferClose": Routing.SAME_ZONE,
    "PreferSameZone": Routing.SAME_ZONE,
    "PreferSameNode": Routing.SAME_NODE,
}


def routing_of(spec: Mapping[str, Any], *, outside: bool = False) -> Routing:
    """Read the rule for pods, or for clients ``outside``, from the fields of a Service's spec."""
    if spec.get("externalTrafficPolicy" if outside else "internalTrafficPolicy") == "Local":
        return Routing.ONLY_NODE
    return _DISTRIBUTIONS.get(spec.get("trafficDistribution", ""), Routing.RANDOM)
