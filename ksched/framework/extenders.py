"""Scheduler extenders: webhooks that filter, prioritise, preempt and bind beside the plugins.

Upstream: pkg/scheduler/extender.go and k8s.io/kube-scheduler/extender/v1. A run is only as reproducible as its
extenders.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Any, NamedTuple

import numpy as np

from ksched.framework.configure.configuration import ExtenderSpec
from ksched.framework.extender_transport import ExtenderError, transport
from ksched.framework.protocols import Victims
from ksched.framework.status import Status
from ksched.objects import Node
from ksched.tables import PodView
from ksched.tables.arrays import Int64Array

EXTENDER = "Extender"
"""The plugin name recorded for extender rejections: any event requeues such a pod."""
_MAX_PRIORITY = 10
_MAX_SCORE = 100


class Filtered(NamedTuple):
    """The nodes that pass and the reasons for others; unlisted nodes are rejected without a reason."""

    names: frozenset[str]
    failed: Mapping[str, str]
    unresolvable: Mapping[str, str]


class Scores(NamedTuple):
    """An extender's node scores: ``raw`` int64, nominally 0..10."""

    name: str
    weight: int
    raw: Int64Array

    @property
    def normalized(self) -> Int64Array:
        """``raw`` on a plugin's scale of 0..100."""
        return self.raw * (_MAX_SCORE // _MAX_PRIORITY)

    @property
    def points(self) -> Int64Array:
        """The weighted scores."""
        return self.normalized * self.weight


PodsOn = Callable[[str], Iterable[PodView] | None]
"""The pods on a node by its name, None if there is no such node."""


class Extender:
    """One configured extender, called by its ``urlPrefix``."""

    def __init__(self, spec: ExtenderSpec) -> None:
        self.spec = spec
        self.name = spec.url_prefix
        self._managed = frozenset(resource.name for resource in spec.managed_resources)
        self._send = transport(spec)

    def interested(self, pod: PodView) -> bool:
        """Return whether the extender applies: it manages no resources, or a container names one of them."""
        if not self._managed:
            return True
        containers = (*pod.spec.containers, *pod.spec.init_containers)
        named = (c.resources for c in containers if c.resources is not None)
        return any(not self._managed.isdisjoint({*r.requests, *r.limits}) for r in named)

    def filter(self, pod: PodView, nodes: Sequence[Node]) -> Filtered:
        """Return which of ``nodes`` can run the pod."""
        response = self._call(self.spec.filter_verb, self._args(pod, nodes))
        if response.get("error"):
            raise ExtenderError(str(response["error"]))
        known = {node.metadata.name or "" for node in nodes}
        names = frozenset(_names(response, by_name=self.spec.node_cache_capable))
        if not names <= known:
            unknown = min(names - known)
            raise ExtenderError(f"extender {self.spec.url_prefix} names node {unknown!r}, which it was not asked about")
        return Filtered(
            names, dict(response.get("failednodes") or {}), dict(response.get("failedandunresolvablenodes") or {})
        )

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

    def narrow(self, pod: PodView, nodes: Sequence[Node]) -> list[Status | None]:
        """Return a rejection or None for each feasible node (upstream: findNodesThatPassExtenders).

        Raise ExtenderError if a non-ignorable extender fails.
        """
        out: list[Status | None] = [None] * len(nodes)
        for extender in self._extenders:
            left = [position for position, status in enumerate(out) if status is None]
            if not left or not extender.spec.filter_verb or not extender.interested(pod):
                continue
            try:
                result = extender.filter(pod, [nodes[position] for position in left])
            except ExtenderError:
                if not extender.spec.ignorable:
                    raise
                continue
            for position in left:
                name = nodes[position].metadata.name or ""
                if name not in result.names:
                    refusal = _refusal(result.failed.get(name), result.unresolvable.get(name))
                    out[position] = refusal.by(extender.name)
        return out

    def scores(self, pod: PodView, nodes: Sequence[Node]) -> list[Scores]:
        """Collect extender scores for ``nodes``, skipping extenders that fail."""
        found = []
        for extender in self._extenders:
            if not extender.spec.prioritize_verb or not extender.interested(pod):
                continue
            try:
                given = extender.prioritize(pod, nodes)
            except ExtenderError:
                continue
            raw = np.array([given.get(node.metadata.name or "", 0) for node in nodes], dtype=np.int64)
            found.append(Scores(extender.name, extender.spec.weight, raw))
        return found

    def preempting(self, pod: PodView) -> bool:
        """Return whether any extender takes part in preemption for ``pod``."""
        return any(extender.spec.preempt_verb and extender.interested(pod) for extender in self._extenders)

    def preempt(self, pod: PodView, offered: Mapping[str, Victims], pods_on: PodsOn) -> Mapping[str, Victims]:
        """Pass the ``offered`` nodes and victims through each extender (upstream: Evaluator.callExtenders).

        Raise ExtenderError if a non-ignorable extender fails.
        """
        for extender in self._extenders:
            if not offered:
                break
            if not extender.spec.preempt_verb or not extender.interested(pod):
                continue
            try:
                offered = extender.preempt(pod, offered, pods_on)
            except ExtenderError:
                if not extender.spec.ignorable:
                    raise
        return offered

    def bind(self, pod: PodView, node_name: str) -> bool:
        """Return whether an extender bound the pod; raise ExtenderError if a non-ignorable one fails."""
        for extender in self._extenders:
            if not extender.spec.bind_verb or not extender.interested(pod):
                continue
            try:
                extender.bind(pod, node_name)
            except ExtenderError:
                if not extender.spec.ignorable:
                    raise
                continue
            return True
        return False


def _refusal(failed: str | None, unresolvable: str | None) -> Status:
    """Build a node's rejection. One without a reason is unresolvable, like any node without a status."""
    if unresolvable is None and failed is not None:
        return Status.unschedulable(failed)
    return Status.unschedulable(*([unresolvable] if unresolvable else []), resolvable=False)
