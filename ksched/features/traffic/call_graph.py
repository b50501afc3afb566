"""The calls of a table, with their ends resolved to the jobs of a cluster."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from typing import Any, get_args

from ksched.common.nouns import count, first_of
from ksched.common.warning_record import CALL_READING, Rank, WarningRecord
from ksched.errors import InputError, nearest
from ksched.features.traffic.directory import Directory, Target
from ksched.features.traffic.options import Call, Unit
from ksched.features.traffic.routing import Routing, ServiceRules
from ksched.features.traffic.topology import Topology
from ksched.features.traffic.weights import traffic_of
from ksched.tables.network import Dependency, JobKey, Link


class CallGraph:
    """Calls between the names of a directory. An invalid call raises InputError, unless the graph ``drops_invalid``.

    Attributes:
        jobs: The jobs of each name that the directory has.
        external: The other names that have a site, which are outside the cluster.
        unknown: The other names in the calls that are left out.
        calls: The remaining calls. Only outside clients have a ``zone``, and only external callees a ``called_zone``.
        traffic: The bytes or requests per second of each.
    """

    def __init__(
        self, directory: Directory, calls: Sequence[Call], unit: Unit | None = None, *, drops_invalid: bool = False
    ) -> None:
        self._directory = directory
        self._callees = {call.called for call in calls}
        self._calling_jobs = directory.workload_jobs({call.caller for call in calls if call.caller is not None})
        self._called_jobs = directory.workload_jobs(self._callees)
        self._targets: dict[str, Target] = {}
        self._problems: list[str] = []
        self.calls: list[Call] = []
        self._dropped: list[Call] = []
        kept = []
        for call in calls:
            try:
                named = self._resolve_ends(call)
                located = self._locate_ends(named)
            except InputError as error:
                if not drops_invalid:
                    raise
                self._problems.append(f"{error.message}, so the call is left out; {error.hint}")
                continue
            if located is None:
                self._dropped.append(named)
            else:
                self.calls.append(located)
                kept.append(named)

        self.jobs = {name: target.jobs for name, target in self._targets.items()}
        self.external = self._other_names(kept)
        self.unknown = self._other_names(self._dropped)
        self.traffic = traffic_of(self.calls, unit)
        self._names: defaultdict[JobKey, list[str]] = defaultdict(list)
        self._peer_names: dict[str | None, str] = {}
        """Plugins see all names of the same jobs as one peer, under the first name."""
        first_names: dict[frozenset[JobKey], str] = {}
        for name, jobs in self.jobs.items():
            self._peer_names[name] = first_names.setdefault(frozenset(jobs), name)
            for job in jobs:
                self._names[job].append(name)
        self._calls_of: defaultdict[str | None, list[tuple[Call, float]]] = defaultdict(list)
        for call, traffic in zip(self.calls, self.traffic, strict=True):
            caller = self._peer_names.get(call.caller)
            called = self._peer_names.get(call.called, call.called)
            between_peers = call.model_copy(update={"caller": caller, "called": called})
            for side in {caller, called}:
                self._calls_of[side].append((between_peers, traffic))
        self._called_from_sites = {call.called for call in self.calls if call.zone is not None}

    def _resolve_caller(self, name: str) -> Target | None:
        """Resolve a caller. In a graph of Services, it is the Service that others call."""
        return self._directory.resolve(name, self._calling_jobs if name in self._callees else None)

    def _resolve_ends(self, call: Call) -> Call:
        """Note the targets of a call. Return it with names that each mean one target in all calls."""
        directory = self._directory
        source = call.caller
        caller = None
        if source is not None and (caller := self._resolve_caller(source)):
            is_also_callee = source in self._callees
            if is_also_callee and caller != directory.resolve(source, self._called_jobs):
                source = f"{source} (caller)"
            self._targets[source] = caller
        called = directory.qualified(call.called, caller)
        if callee := directory.resolve(called, self._called_jobs):
            self._targets[called] = callee
        return call.model_copy(update={"caller": source, "called": called})

    def rules(self, callee: str, spec: Mapping[str, Any]) -> ServiceRules:
        """Return the routing rules of a callee: those in the experiment's ``spec``, or else those of its Service."""
        explicit = ServiceRules.of_spec(spec)
        if explicit is not None:
            return explicit
        rules = self._possible_rules(callee)
        if len(rules) != 1:
            return ServiceRules()
        if callee in self._called_from_sites:  # a load balancer takes these clients to the replicas at other sites
            return rules.pop()._replace(is_local_outside=False)
        return rules.pop()

    def routing(self, call: Call, spec: Mapping[str, Any]) -> Routing:
        """Return how kube-proxy chooses a replica for a call."""
        is_outside = call.caller is None
        rules = self.rules(call.called, spec)
        # The experiment's own policy applies to a node port, which clients call on all nodes.
        if is_outside and rules.is_local_outside and ServiceRules.of_spec(spec) is None:
            return Routing.HEALTH_CHECKED
        return rules.routing(outside=is_outside)

    def _possible_rules(self, callee: str) -> set[ServiceRules]:
        if callee not in self._targets:
            return set()
        return set(map(ServiceRules.of_service, self._directory.services_of(self._targets[callee])))

    def describe_services(self) -> Iterator[WarningRecord]:
        """Warn of the callees whose pods or routing may differ from those in their cluster."""
        for name in dict.fromkeys(call.called for call in self.calls if call.called in self._targets):
            target = self._targets[name]
            if target.is_partial:
                text = f"calls: {name} means only some pods of a workload, but `nodes.peers` shows plugins all of them"
                yield WarningRecord("partial-service", text, name)
            if self._directory.hides_workload(name, target):
                text = f"calls: {name} means the pods of that Service, which differ from those of the workload {name}"
                yield WarningRecord(CALL_READING, text, name, Rank.NOTE)
            if len(self._possible_rules(name)) > 1:
                text = f"calls: the Services of {name} differ in their routing, so none of their rules applies"
                yield WarningRecord("ambiguous-routing", text, name, hint="name the Service in the calls")

    def _locate_ends(self, call: Call) -> Call | None:
        """Give a call's site to the end that is outside the cluster; None if the call has to be left out."""
        has_caller = call.caller in self._targets
        has_callee = call.called in self._targets
        # A mesh exports the zones of both ends, but that of a pod is for the policy to decide.
        changes: dict[str, str | None] = dict.fromkeys(("zone", "caller_zone", "called_zone"))
        if has_caller and has_callee:
            if call.zone is not None:
                problem = f"traffic: the call from {call.caller} to {call.called} has a zone, but both are workloads"
                raise InputError(problem, hint="leave it out: only clients and callees outside the cluster have a zone")
        elif has_caller and (call.called_zone or call.zone):
            changes["called_zone"] = call.called_zone or call.zone
        elif has_callee and (call.caller is None or call.caller_zone or call.zone):
            changes["caller"] = None
            changes["zone"] = call.zone or call.caller_zone
        else:
            return None
        return call.model_copy(update=changes)

    def _other_names(self, calls: Iterable[Call]) -> list[str]:
        names = dict.fromkeys(name for call in calls for name in (call.caller, call.called))
        return [name for name in names if name is not None and name not in self.jobs]

    def dropped_share(self) -> str:
        """State the share of the requests that is left out, and that of the bytes if some of those are."""
        shares = []
        for unit in get_args(Unit):
            dropped = sum(traffic_of(self._dropped, unit))
            if dropped:
                shares.append(f"{100 * dropped / (dropped + sum(traffic_of(self.calls, unit))):.3g}% of the {unit}")
        return " and ".join(shares) or "no calls"

    def describe_external(self) -> Iterator[WarningRecord]:
        """Name the ends outside the cluster, and warn of those that may be misspelt workloads."""
        if self.external:
            text = f"calls: outside the cluster: {first_of(self.external, 5)}"
            yield WarningRecord(CALL_READING, text, rank=Rank.NOTE)
        uncalled = [name for name in self._directory.names if name not in self.jobs]
        for name in self.external:
            if guess := nearest(name, uncalled):
                text = f"calls: {name} is no workload, so it stays at its site; the nearest name is {guess}"
                yield WarningRecord("external-service", text, name)
                return

    def warnings(self) -> tuple[str, ...]:
        """Warn about ignored calls."""
        if not self.unknown:
            return tuple(self._problems)
        names = ", ".join(self.unknown[:3]) + (", ..." if len(self.unknown) > 3 else "")
        text = (
            f"traffic: calls of {count(len(self.unknown), 'workload', ',')} ({self.dropped_share()}) "
            f"are left out, the cluster has none of that name: {names}"
        )
        if guess := self._directory.nearest(self.unknown[0]):
            text += f"; the nearest name is {guess}"
        return (text, *self._problems)

    def links(
        self, job: JobKey, now: int, topology: Topology, wanted: Callable[[Sequence[JobKey]], int] = len
    ) -> tuple[Sequence[JobKey], Sequence[Link]]:
        """Return the jobs of a job's service, and that service's calls at a time, summed by peer.

        The service is the job's narrowest name. It gets a share of a wider name's calls, by the ``wanted`` replicas.
        """
        names = [name for name in self._names.get(job, ()) if self._peer_names[name] == name]
        own_jobs = min((self.jobs[name] for name in names), key=len, default=[job])
        links: dict[str, Link] = {}
        for name in names:
            share = 1.0
            if self.jobs[name] is not own_jobs:
                share = max(wanted(own_jobs), 1) / max(wanted(self.jobs[name]), 1)
            for call, traffic in self._calls_of[name]:
                is_outgoing = call.caller == name
                peer = call.called if is_outgoing else call.caller
                is_over = call.end is not None and now >= call.end
                if now < call.begin or is_over or not (peer or call.zone):
                    continue
                key = peer or f"clients in {call.zone}"
                if call.called_zone:
                    key = f"{peer} in {call.called_zone}"
                link = links.get(key)
                if link is None:
                    site = topology.external_site(call)
                    link = Link(key, self.jobs.get(key, ()), 0.0, 0.0, 0.0, call.zone or "", site)
                outgoing = link.outgoing + share * call.rate * is_outgoing
                incoming = link.incoming + share * call.rate * (call.called == name)
                total = link.traffic + share * traffic
                links[key] = Link(key, link.jobs, total, outgoing, incoming, link.zone, link.external)
        return own_jobs, list(links.values())

    def call_graph(self) -> list[Dependency]:
        """List the jobs at both ends of each call. An end outside the cluster has none."""
        calls = (call for call in self.calls if call.rate > 0)
        return [(self.jobs.get(call.caller or "", []), self.jobs.get(call.called, [])) for call in calls]
