"""Scheduler extenders: webhooks that filter, prioritise, preempt and bind beside the plugins.

Upstream: pkg/scheduler/extender.go and k8s.io/kube-scheduler/extender/v1. A run is only as reproducible as its
extenders.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from typing import Any

import numpy as np

from ksched.framework.configure.configuration import ExtenderSpec
from ksched.framework.decisions import ScoreDetail
from ksched.framework.extensions.extender_transport import ExtenderError, transport
from ksched.framework.protocols import Victims
from ksched.framework.status import Status
from ksched.objects import Node
from ksched.tables import PodView

EXTENDER = "Extender"
"""The plugin name recorded for extender rejections: any event requeues such a pod."""
_POINTS_PER_PRIORITY = 10
"""Extenders score from 0 to 10, and plugins from 0 to 100."""
PodsOn = Callable[[str], Iterable[PodView] | None]
"""The pods on a node by its name, None if there is no such node."""


class Extender:
    """One configured extender, called by its ``urlPrefix``."""

    def __init__(self, spec: ExtenderSpec) -> None:
        self.spec = spec
        self.name = spec.url_prefix
        self._managed = frozenset(resource.name for resource in spec.managed_resources)
        self._send = transport(spec)
        self.ignored = (ExtenderError,) if spec.ignorable else ()
        """The errors after which scheduling goes on without it."""

    def interested(self, pod: PodView) -> bool:
        """Return whether the extender applies: it manages no resources, or a container names one of them."""
        if not self._managed:
            return True
        containers = (*pod.spec.containers, *pod.spec.init_containers)
        named = (c.resources for c in containers if c.resources is not None)
        return any(not self._managed.isdisjoint({*r.requests, *r.limits}) for r in named)

    def filter(self, pod: PodView, nodes: Sequence[Node]) -> list[Status | None]:
        """Return a rejection or None for each of ``nodes``."""
        response = self._call(self.spec.filter_verb, self._args(pod, nodes))
        if response.get("error"):
            raise ExtenderError(str(response["error"]))
        known = {node.name for node in nodes}
        names = frozenset(_names(response, by_name=self.spec.node_cache_capable))
        if not names <= known:
            unknown = min(names - known)
            raise ExtenderError(f"extender {self.spec.url_prefix} names node {unknown!r}, which it was not asked about")
        failed, unresolvable = (dict(response.get(key) or {}) for key in ("failednodes", "failedandunresolvablenodes"))
        return [
            None if node.name in names else _refusal(failed.get(node.name), unresolvable.get(node.name)).by(self.name)
            for node in nodes
        ]

    def prioritize(self, pod: PodView, nodes: Sequence[Node]) -> dict[str, int]:
        """Return the score per node name."""
        response = self._send(self.spec.prioritize_verb, self._args(pod, nodes))
        if not isinstance(response, list):
            raise ExtenderError(f"expected a list of hosts and scores, got {type(response).__name__}")
        scores: dict[str, int] = {}
        for entry in response:
            fields = _lower_keys(entry)
            try:
                host, score = str(fields["host"]), int(fields["score"])
            except (KeyError, TypeError, ValueError):
                raise ExtenderError(f"expected a host and its score, got {entry!r}") from None
            scores[host] = scores.get(host, 0) + score
        return scores

    def preempt(self, pod: PodView, offered: Mapping[str, Victims], pods_on: PodsOn) -> dict[str, Victims]:
        """Return the extender's choice of nodes and victims, given the ``offered`` candidates.

        Upstream: HTTPExtender.ProcessPreemption. An answer may name other pods of a node, and other nodes.
        """
        meta = self.spec.node_cache_capable
        listed = {
            name: {
                "Pods": [{"UID": victim.uid} if meta else victim.pod.to_dict() for victim in victims.pods],
                "NumPDBViolations": victims.violations,
            }
            for name, victims in offered.items()
        }
        args = {
            "Pod": pod.pod.to_dict(),
            "NodeNameToVictims": None if meta else listed,
            "NodeNameToMetaVictims": listed if meta else None,
        }
        named = self._call(self.spec.preempt_verb, args).get("nodenametometavictims") or {}
        if not isinstance(named, Mapping):
            raise ExtenderError(f"expected NodeNameToMetaVictims to be an object, got {type(named).__name__}")
        left = {
            str(name): self._victims(str(name), _lower_keys(result or {}), pods_on) for name, result in named.items()
        }
        for name in sorted(name for name, victims in left.items() if not victims.pods):
            if not self.spec.ignorable:
                raise ExtenderError(f'expected at least one victim pod on node "{name}"')
            del left[name]
        return left

    def _victims(self, node_name: str, result: Mapping[str, Any], pods_on: PodsOn) -> Victims:
        node_pods = pods_on(node_name)
        if node_pods is None:
            raise ExtenderError(f"extender {self.name} names node {node_name!r}, which does not exist")
        by_uid = {pod.uid: pod for pod in node_pods}
        pods = []
        for entry in result.get("pods") or ():
            uid = str(_lower_keys(entry).get("uid"))
            if uid not in by_uid:
                raise ExtenderError(
                    f"extender {self.name} claims to preempt pod (UID: {uid}) on node {node_name}, "
                    "but the pod is not found on that node"
                )
            pods.append(by_uid[uid])
        violations = result.get("numpdbviolations") or 0
        if not isinstance(violations, int):
            raise ExtenderError(f"expected NumPDBViolations to be an integer, got {violations!r}")
        return Victims(tuple(pods), violations)

    def bind(self, pod: PodView, node_name: str) -> None:
        """Request the binding and wait for the response."""
        args = {"PodName": pod.name, "PodNamespace": pod.namespace, "PodUID": pod.uid, "Node": node_name}
        response = self._call(self.spec.bind_verb, args)
        if response.get("error"):
            raise ExtenderError(str(response["error"]))

    def _args(self, pod: PodView, nodes: Sequence[Node]) -> dict[str, Any]:
        """Build ExtenderArgs. Its Go struct has no JSON tags, so the top-level keys are capitalised."""
        args: dict[str, Any] = {"Pod": pod.pod.to_dict(), "Nodes": None, "NodeNames": None}
        if self.spec.node_cache_capable:
            args["NodeNames"] = [node.metadata.name for node in nodes]
        else:
            args["Nodes"] = {"metadata": {}, "items": [node.to_dict() for node in nodes]}
        return args

    def _call(self, verb: str, args: dict[str, Any]) -> dict[str, Any]:
        return _lower_keys(self._send(verb, args))


def _names(response: Mapping[str, Any], *, by_name: bool) -> list[str]:
    if by_name and response.get("nodenames") is not None:
        return [str(name) for name in response["nodenames"]]
    items = (response.get("nodes") or {}).get("items") or ()
    return [str(item["metadata"]["name"]) for item in items]


def _lower_keys(response: Any) -> dict[str, Any]:
    """Lower-case an object's keys, because Go's decoder is case-insensitive."""
    if not isinstance(response, Mapping):
        raise ExtenderError(f"expected a JSON object, got {type(response).__name__}")
    return {str(key).lower(): value for key, value in response.items()}


class Extenders:
    """All extenders of a configuration, called in sequence."""

    def __init__(self, specs: Iterable[ExtenderSpec]) -> None:
        self._extenders = [Extender(spec) for spec in specs]

    def __bool__(self) -> bool:
        return bool(self._extenders)

    def _serving(self, verb: str, pod: PodView) -> Iterator[Extender]:
        return (one for one in self._extenders if getattr(one.spec, verb) and one.interested(pod))

    def narrow(self, pod: PodView, nodes: Sequence[Node]) -> list[Status | None]:
        """Return a rejection or None for each feasible node (upstream: findNodesThatPassExtenders).

        Raise ExtenderError if a non-ignorable extender fails.
        """
        out: list[Status | None] = [None] * len(nodes)
        for extender in self._serving("filter_verb", pod):
            left = [position for position, status in enumerate(out) if status is None]
            if not left:
                break
            with suppress(*extender.ignored):
                for position, status in zip(left, extender.filter(pod, [nodes[one] for one in left]), strict=True):
                    out[position] = status
        return out

    def scores(self, pod: PodView, nodes: Sequence[Node]) -> list[ScoreDetail]:
        """Collect extender scores for ``nodes``, skipping extenders that fail."""
        found = []
        for extender in self._serving("prioritize_verb", pod):
            with suppress(ExtenderError):
                given = extender.prioritize(pod, nodes)
                raw = np.array([given.get(node.name, 0) for node in nodes], dtype=np.int64)
                found.append(ScoreDetail(extender.name, extender.spec.weight, raw, raw * _POINTS_PER_PRIORITY))
        return found

    def preempting(self, pod: PodView) -> bool:
        """Return whether any extender takes part in preemption for ``pod``."""
        return any(self._serving("preempt_verb", pod))

    def preempt(self, pod: PodView, offered: Mapping[str, Victims], pods_on: PodsOn) -> Mapping[str, Victims]:
        """Pass the ``offered`` nodes and victims through each extender (upstream: Evaluator.callExtenders).

        Raise ExtenderError if a non-ignorable extender fails.
        """
        for extender in self._serving("preempt_verb", pod):
            if not offered:
                break
            with suppress(*extender.ignored):
                offered = extender.preempt(pod, offered, pods_on)
        return offered

    def bind(self, pod: PodView, node_name: str) -> bool:
        """Return whether an extender bound the pod; raise ExtenderError if a non-ignorable one fails."""
        for extender in self._serving("bind_verb", pod):
            with suppress(*extender.ignored):
                extender.bind(pod, node_name)
                return True
        return False


def _refusal(failed: str | None, unresolvable: str | None) -> Status:
    """Build a node's rejection. One without a reason is unresolvable, like any node without a status."""
    if unresolvable is None and failed is not None:
        return Status.unschedulable(failed)
    return Status.unschedulable(*([unresolvable] if unresolvable else []), resolvable=False)
