"""A full control plane for tests: apply manifests, run until a condition holds and inspect the pods."""

from __future__ import annotations

import os
import re
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any

from ksched.cluster.apiserver.client import Client
from ksched.cluster.missing_input import warning_after_decisions
from ksched.common.plugin_warnings import print_new
from ksched.common.times import parse_duration
from ksched.common.warning_record import WarningRecord
from ksched.errors import InputError, nearest
from ksched.experiments.inspection.chosen_policy import choose_policy
from ksched.features.faults.feature import FaultsFeature
from ksched.features.faults.injector import Faults
from ksched.framework import Decision, SchedulerConfiguration, load_configuration
from ksched.framework.diagnostics.plugin_watch import PluginWatch
from ksched.framework.explain.twin import with_plugin
from ksched.objects import KubeObject, read_manifests
from ksched.objects.kinds import KINDS
from ksched.objects.node_labels import registered
from ksched.runs.builder import AssembledCluster
from ksched.runs.cluster_options import ClusterOptions
from ksched.runs.feature import Setup
from ksched.runs.policies import ANY_CLUSTER, complete
from ksched.runs.source import Source
from ksched.sim.kernel import SECOND
from ksched.tables.factories import make_node
from ksched.tables.remedies import TEST_CLUSTER

Manifests = str | os.PathLike[str] | KubeObject | Iterable[KubeObject]

_CONDITION = re.compile(r"\s*(?:(?P<kind>[A-Z]\w*)\s+)?(?P<name>\S+)\s+is\s+(?P<state>\w+)\s*")
DELETED = "Deleted"


class NeverHappenedError(AssertionError):
    """An awaited condition never became true; the message describes the current state."""


class Cluster(AssembledCluster):
    """A modelled cluster with kube-scheduler, controllers and kubelets, in virtual time.

    ``decisions`` holds the scheduler's decisions, in order, and ``faults.records`` the injected faults.
    :meth:`connect` routes a connection through a Service.

    Args:
        nodes: A number of nodes n0, n1, ... with 4 CPUs and 16Gi, or manifests as for :meth:`apply`.
        profile: A KubeSchedulerConfiguration: a file, a mapping or a loaded one.
        plugins: Classes or references to enable on top of the profile.
        options: The keys of ``cluster`` in an experiment file, such as latencies, or ``kubernetes``, the version.
        seed: The seed of all random draws.

    Examples:
        >>> from ksched.testing import Cluster, make_pod
        >>> cluster = Cluster(nodes=3)
        >>> cluster.apply(make_pod("huge", cpu=64))
        >>> pod = cluster.until("huge is Unschedulable")
        >>> cluster.decisions[-1].message()
        '0/3 nodes are available: 3 Insufficient cpu...'
    """

    def __init__(
        self,
        nodes: int | Manifests = 3,
        *,
        profile: SchedulerConfiguration | Mapping[str, Any] | Path | str | None = None,
        plugins: Iterable[type | str] = (),
        options: Mapping[str, Any] | None = None,
        seed: int = 0,
    ) -> None:
        chosen = ClusterOptions.model_validate(options or {}).located(Path())
        chosen = chosen.model_copy(update={"proxy": chosen.proxy.model_copy(update={"enabled": True})})
        configuration = _configuration(profile, plugins, chosen.kubernetes)
        initial = [make_node(f"n{i}") for i in range(nodes)] if isinstance(nodes, int) else nodes
        source = Source(_read(initial, chosen.apiserver.admission))
        super().__init__(Setup(chosen, configuration, seed, nodes=source.nodes))
        self.decisions: list[Decision] = []
        for scheduler in self.schedulers:
            scheduler.on_decision.append(self.decisions.append)
        self._warned: set[str] = set()
        self._unknown_names = warning_after_decisions(self.schedulers[0], self._warn, TEST_CLUSTER)
        self._own_plugins = [plugin for plugin in configuration.declarations if not plugin.is_shipped]
        print_new(PluginWatch(self._own_plugins).warnings(), self._warned)
        self.populate(source)
        print_new([warning for feature in self.features for warning in feature.scenario_warnings()], self._warned)
        faults = self.feature(FaultsFeature)
        self.faults = Faults(self, chosen.faults) if faults is None else faults.injector

    def run(self, until_ns: int | None = None) -> None:
        """Advance virtual time to ``until_ns``, or until nothing is left to happen but housekeeping."""
        with self._unknown_names:
            super().run(until_ns)

    def store(self, objects: Sequence[KubeObject], client: Client | None = None) -> None:
        """Apply objects, and advance time until the api-server has answered for all of them."""
        for obj in objects:
            if self._own_plugins and obj.metadata.creation_timestamp and obj.key not in self.objects(type(obj)):
                self._warn("the api-server replaces creationTimestamp; to make an object younger, apply it later")
        with self._unknown_names:
            super().store(objects, client)

    def _warn(self, text: str) -> None:
        print_new([WarningRecord("test-cluster", text)], self._warned)

    def apply(self, manifests: Manifests) -> None:
        """Create objects, or replace all but the status of existing ones.

        HorizontalPodAutoscalers, quotas and ConfigMaps need the option ``{"apiserver": {"admission": "strict"}}``.

        Args:
            manifests: YAML text, a file, a folder, an object or several.

        Raises:
            InputError: The api-server rejects an object.
        """
        self.store(_read(manifests, self.config.apiserver.admission))

    def until(self, condition: str | Callable[[Cluster], Any], within: str = "1h") -> Any:
        """Advance virtual time until a condition holds at the end of an instant.

        Args:
            condition: A function of the cluster, "NAME is STATE" for a pod, or "KIND NAME is STATE", as in "Job train
                is Complete". A state is a phase, a true condition, a condition's reason (Unschedulable), or Deleted.
            within: The limit in virtual time.

        Returns:
            The object, or the function's result.

        Raises:
            NeverHappenedError: The condition did not hold in time.
        """
        holds = self._parse_condition(condition) if isinstance(condition, str) else condition
        deadline = self.kernel.now + parse_duration(within)
        while True:
            self.run(self.kernel.now)
            found = holds(self)
            if found:
                return found
            next_time = self.kernel.next_time()
            is_idle = not self.kernel.pending and not self.features  # features also act in the background
            if is_idle or next_time is None or next_time > deadline:
                raise NeverHappenedError(self._timeout_message(condition, within))
            self.run(next_time)

    def _parse_condition(self, condition: str) -> Callable[[Cluster], Any]:
        match = _CONDITION.fullmatch(condition)
        if match is None:
            raise InputError(f"{condition!r} is not a valid condition", hint='for example "default/web-0 is Running"')
        kind, name, state = match["kind"] or "Pod", match["name"], match["state"]
        if kind not in KINDS:
            raise InputError(f"{condition!r}: unknown kind {kind!r}", hint=f"did you mean {nearest(kind, KINDS)}?")
        cls = KINDS[kind]
        key = name if "/" in name or not cls.NAMESPACED else f"default/{name}"

        def holds(cluster: Cluster) -> Any:
            obj = cluster.objects(cls).get(key)
            if state == DELETED:
                return obj is None
            return obj if obj is not None and state in _states(obj) else None

        return holds

    def _timeout_message(self, condition: object, within: str) -> str:
        wanted = repr(condition) if isinstance(condition, str) else "the condition"
        lines = [f"{wanted} did not happen within {within}; it is {self.kernel.now / SECOND:g} s, and"]
        for key, pod in self.pods().items():
            why = next((f": {c.message}" for c in pod.status.conditions if c.message), "")
            lines.append(f"  {key} is {pod.status.phase} on {pod.spec.node_name or 'no node'}{why}")
        return "\n".join(lines if len(lines) > 1 else [*lines, "  there are no pods"])


def _read(manifests: Manifests, admission: str) -> tuple[KubeObject, ...]:
    if isinstance(manifests, str | os.PathLike):
        also: list[type[KubeObject]] = []
        if admission == "strict":
            from ksched.objects.unsimulated import UNSIMULATED  # importing it declares the kinds

            also = [kind.model for kind in UNSIMULATED]
        return tuple(map(registered, read_manifests(manifests, also=also)))
    return (manifests,) if isinstance(manifests, KubeObject) else tuple(manifests)


def _configuration(
    profile: SchedulerConfiguration | Mapping[str, Any] | Path | str | None,
    plugins: Iterable[type | str],
    kubernetes: str,
) -> SchedulerConfiguration:
    if isinstance(profile, SchedulerConfiguration):
        loaded = profile
    elif isinstance(profile, str | Path):
        loaded = complete(choose_policy(profile), ANY_CLUSTER, kubernetes).load()
    else:
        loaded = load_configuration({} if profile is None else profile, kubernetes=kubernetes)
    first, *others = loaded.profiles
    for plugin in plugins:
        first = with_plugin(first, plugin)
    if first is loaded.profiles[0]:
        return loaded
    profiles = (first, *others)
    declarations = tuple(record for own in profiles for record in own.read_declarations())
    return replace(loaded, profiles=profiles, declarations=declarations)


def _states(obj: Any) -> list[str]:
    """List an object's states: its phase, its true conditions and the reasons of the others."""
    status = getattr(obj, "status", None)
    phase = getattr(status, "phase", None)
    conditions = getattr(status, "conditions", ())
    states = [c.type if c.status == "True" else c.reason for c in conditions]
    return [state for state in (phase, *states) if state]
