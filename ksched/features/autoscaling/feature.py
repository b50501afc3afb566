"""Connect node groups, an autoscaler and the descheduler to a cluster, and record the table ``node_costs``."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from functools import cached_property
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pyarrow as pa

from ksched.cluster.cluster import Cluster
from ksched.common.documents import KeyPath
from ksched.common.warning_record import Rank, WarningRecord, of_kind
from ksched.errors import InputError
from ksched.features.autoscaling.cloud import GROUP_LABEL, Cloud
from ksched.features.autoscaling.descheduler.options import DeschedulerOptions, DeschedulerProfile
from ksched.features.autoscaling.fleet import Fleet
from ksched.features.autoscaling.karpenter import instance_types
from ksched.features.autoscaling.karpenter.supply import AddedGroup
from ksched.features.autoscaling.options import AutoscalingOptions
from ksched.features.autoscaling.recorded import (
    dropped_lifetimes,
    groups_table,
    resubmitting_bare_pods,
    starting_on,
    with_daemons_of,
    without_nodes,
)
from ksched.framework.configure.registry import STRATEGIES, PluginClass, find
from ksched.framework.extensions.strategy_args import ported_args
from ksched.framework.jobs.node_limits import Labels
from ksched.framework.plugin_record import read_plugin
from ksched.objects import CPU, MEMORY, node_devices
from ksched.objects.core.node import Node
from ksched.objects.resources import allocatable_amounts
from ksched.objects.wellknown import HOSTNAME_LABEL, INSTANCE_TYPE_LABEL
from ksched.runs.feature import Feature, Setup
from ksched.runs.jobs import interruptions
from ksched.runs.jobs.ledger import Attempt, Replica
from ksched.runs.recording.recorder import Recorder
from ksched.runs.replay_options import claims_gpus
from ksched.runs.source import Source, expected_pods
from ksched.tables import ExpectedPod, SpecInfo
from ksched.traces.analysis.traits import has_virtual_machines
from ksched.traces.replaying.pod_metadata import gang_count
from ksched.traces.trace import column

if TYPE_CHECKING:
    from ksched.features.autoscaling.descheduler.descheduler import Strategy


class AutoscalingFeature(Feature[AutoscalingOptions]):
    """Adds the nodes of the groups to a cluster, and runs the components that remove nodes and evict pods."""

    key, options_type, default = "autoscaling", AutoscalingOptions, AutoscalingOptions()
    description = "node groups, their autoscaler and the descheduler"
    changes_nodes = True

    def __init__(self, setup: Setup) -> None:
        super().__init__(setup)
        self._has_scaler = self.options.recorded or self.options.scaler is not None
        if setup.scheduler is not None and not self._has_scaler:
            setup.scheduler.without_autoscaler(
                "add --autoscale to `ksched compare`, or `autoscaling: {recorded: true}`"
            )
        if self.options.recorded:
            if setup.replay is None:
                hint = "define 'groups' instead"
                raise InputError("this cluster replays no history", where=self._where("recorded"), hint=hint)
            self.require_timed_replay(setup.replay)

    @property
    def is_enabled(self) -> bool:
        return self.options.recorded or bool(self.options.groups) or self.options.descheduler is not None

    @cached_property
    def _fleet(self) -> Fleet:
        return Fleet(self.setup, self.options)

    @cached_property
    def _replaced(self) -> set[str]:
        return {name for pool in self._fleet.recorded.values() for name in pool.nodes}

    @cached_property
    def _implied_plugins(self) -> list[tuple[PluginClass, dict[str, Any]]]:
        """The shipped plugins that the autoscaler's settings stand for, with their arguments."""
        implied = {} if self._fleet.scaler is None else self._fleet.scaler.implied_plugins()
        return [(find(reference), args) for reference, args in implied.items()]

    @cached_property
    def _strategies(self) -> list[tuple[PluginClass, Strategy]]:
        """The descheduler's plugins, each with an instance, profile by profile."""
        from ksched.features.autoscaling.descheduler.descheduler import Strategy

        setup, descheduler, found = self.setup, self.options.descheduler, []
        if descheduler is None:
            return []
        profiles: dict[KeyPath, DeschedulerOptions | DeschedulerProfile] = {(): descheduler}
        profiles |= {("profiles", number): profile for number, profile in enumerate(descheduler.profiles)}
        for path, profile in profiles.items():
            for name, args in profile.strategies.items():
                location = self._where("descheduler", *path, "strategies", name)
                plugin = find(setup.references.get(name, name), base=setup.folder, where=location, family=STRATEGIES)
                instance = plugin.make(args, where=location)
                ported = ported_args(plugin.cls, args)
                if ported.reads_usage() and setup.options.usage is None:
                    raise InputError(
                        f"{plugin.name} has metricsUtilization, but this cluster has no usage",
                        where=location,
                        hint="set the key `usage`, to replay a trace's measured usage or to draw some, "
                        "or remove metricsUtilization",
                    )
                found.append((plugin, Strategy(instance, profile.evictor, ported.upstream_errors())))
        return found

    def _where(self, *path: str | int) -> str:
        return self.setup.where((self.key, *path))

    def check(self, replay: Mapping[str, Any]) -> None:
        self.require_timed_replay(replay)
        if self._strategies and replay["expand"] == "pods":
            problem = "the descheduler moves only pods that have an owner, and this replay has bare pods"
            raise InputError(problem, where=self._where("descheduler"), hint="set `replay: {expand: workloads}`")
        if not self._fleet.shapes:
            return
        if claims_gpus(replay):
            hint = "choose gpus: resource for the replay"
            raise InputError("nodes of node groups publish no devices to claim", where=self._where(), hint=hint)
        groups = self._fleet.groups.values()
        grows = self._has_scaler
        if not (self.options.has_trace_nodes or any(one.max if grows else one.at_start for one in groups)):
            reason = (
                "every group has a maximum of 0" if grows else "groups start with none, and no autoscaler adds to them"
            )
            hint = "raise 'max'" if grows else "give groups a 'start', or name a 'scaler'"
            raise InputError(f"there would never be a node: {reason}", where=self._where("groups"), hint=hint)
        for plugin in self.setup.scheduler.declarations if grows and self.setup.scheduler else ():
            labels = plugin.required_node_labels
            domain = labels[0] if labels and "generate_placements" in plugin.hooks else None
            domain = plugin.required_level or domain
            if domain and gang_count(self.setup.trace()):
                raise InputError(
                    f"plugin {plugin.name} keeps each gang in one {domain}, but autoscalers add nodes for single "
                    "pods, so a gang might never start",
                    where=self._where("scaler"),
                    hint="remove the scaler and give the node groups a 'start', or remove the plugin",
                )

    def possible_nodes(self, nodes: Sequence[Node]) -> Sequence[Node]:
        examples = [node for node in nodes if node.name not in self._replaced] if self.options.has_trace_nodes else []
        for group, shape in self._fleet.shapes.items():
            labels = shape.metadata.labels | {GROUP_LABEL: group, HOSTNAME_LABEL: f"{group}-0"}
            metadata = shape.metadata.replaced(name=f"{group}-0", generate_name=f"{group}-", labels=labels)
            examples.append(shape.replaced(metadata=metadata))
        return examples

    def stored_options(self, resolved: Any, written: Any) -> Any:
        if self._strategies:
            names = (plugin.name for plugin, _ in self._strategies)
            for profile in (resolved["descheduler"], *resolved["descheduler"]["profiles"]):
                profile["strategies"] = {next(names): args for args in profile["strategies"].values()}
        return resolved

    def references(self) -> dict[str, str]:
        return {plugin.name: place_of(plugin, self.setup.folder) for plugin, _ in self._strategies}

    def source_hashes(self) -> dict[str, str]:
        hashes = {f"autoscaler {plugin.name}": plugin.source_hash() for plugin, _ in self._implied_plugins}
        return hashes | {f"descheduler {plugin.name}": plugin.source_hash() for plugin, _ in self._strategies}

    def needs_full_model(self) -> str | None:
        return None

    def attach(self, cluster: Cluster) -> None:
        if self.setup.scheduler is None:
            raise InputError("autoscaling needs a scheduler, and this cluster has none", where=self._where())
        from ksched.features.autoscaling.autoscaling import Autoscaling

        strategies = [strategy for _, strategy in self._strategies]

        self._planners = [each.jobs.planner for each in cluster.schedulers if getattr(each, "jobs", None)]

        def required_labels(uid: str) -> Labels:
            return self._planners[0].capacity.required_labels.get(uid, ()) if self._planners else ()

        self.components = Autoscaling(
            cluster.connect_scaler,
            cluster.clock,
            cluster.streams,
            self._fleet,
            self.setup.scheduler,
            [read_plugin(plugin.make(args)) for plugin, args in self._implied_plugins],
            self.options.descheduler,
            strategies,
            required_labels,
        )

    def transform(self, source: Source) -> Source:
        predecessors = {machine: node for node, machine in self._fleet.successors.items()}
        recorded = {node.name: node for node in source.nodes()}
        machines = self.components.cloud.at_start()
        for place, machine in enumerate(machines):
            if predecessor := recorded.get(predecessors.get(machine.name, "")):
                machines[place] = with_daemons_of(predecessor, machine)
        if source.replay is not None and not self.options.has_trace_nodes:
            source = without_nodes(source, {node.name for node in self.setup.nodes()})
        elif self._replaced:
            source = without_nodes(source, self._replaced)
        if source.replay is not None and self._has_scaler:
            replay = resubmitting_bare_pods(source.replay) if self._replaces_bare_pods else source.replay
            source = source._replace(replay=starting_on(replay, self._fleet.successors))
        if self._fleet.groups:
            source = source._replace(autoscaler=None)
        return source._replace(objects=(*source.objects, *machines), predecessors=predecessors)

    def nodes_on_offer(self) -> Sequence[tuple[Node, int]]:
        fleet = self._fleet
        return [(shape, fleet.groups[name].max) for name, shape in fleet.shapes.items()] if self._has_scaler else ()

    def record(self, cluster: Cluster, recorder: Recorder) -> None:
        assert recorder.ledger is not None
        self._ledger = recorder.ledger
        self._ledger.explain_eviction = self._explain_eviction
        self.components.show_usage(cluster.schedulers[0].cache.table.metrics)  # all features are attached by now
        if self._resumes:
            self._ledger.on_interrupted.append(self._keep_work)

    @property
    def _replaces_bare_pods(self) -> bool:
        """Whether ``expand: pods`` only saves the Job objects. Otherwise an experiment may be about bare pods."""
        if self.setup.replay is None or self.setup.replay["expand"] != "pods":
            return False
        return self.options.recorded or self._resumes or self.options.shares_rule(self.setup.options.on_preemption)

    @cached_property
    def _resumes(self) -> bool:
        if self.options.on_eviction is None:
            return has_virtual_machines(self.setup.trace())
        return self.options.on_eviction == "resume"

    def _keep_work(self, replica: Replica, attempt: Attempt, cause: interruptions.Interruption) -> None:
        if cause in interruptions.MOVES:
            overheads = self.setup.options.job_overheads
            self._ledger.suspend([attempt.uid], 0 if overheads is None else overheads.migrate)

    def _explain_eviction(self, uid: str) -> interruptions.Interruption:
        descheduler, scaler = self.components.descheduler, self.components.scaler
        if descheduler is not None and (scaler is None or uid in descheduler.evicted):
            return interruptions.DESCHEDULING
        return interruptions.EVICTION if scaler is None else interruptions.SCALE_DOWN

    def busy_until(self, now: int, idle_since: int, waiting: Sequence[SpecInfo]) -> int:
        descheduler = self.components.descheduler
        # A job that is held back causes a scale-up only once it is released.
        releases = [planner.release_ns for planner in self._planners if self.components.scaler is not None]
        descheduled = idle_since + descheduler.interval if descheduler else 0
        return max(now if self.components.may_help else 0, descheduled, *releases)

    def scenario_warnings(self) -> Sequence[WarningRecord]:
        from ksched.features.autoscaling.karpenter.karpenter import Karpenter

        found = [*self._fleet.warnings, *of_kind("ignored-by-autoscaler", self.components.warnings)]
        scaler = self.components.scaler
        if self.options.descheduler is not None and not self._strategies:
            text = "the descheduler enables no strategy: list one under plugins.deschedule or plugins.balance"
            found.append(WarningRecord("idle-descheduler", text, rank=Rank.DECISIVE))
        for plugin, strategy in self._strategies:
            refusal = f"the real descheduler would refuse the arguments of {plugin.name}"
            found += of_kind("refused-arguments", (f"{refusal}: {error}" for error in strategy.upstream_errors))
        if any(machine.group in self._fleet.drifted for machine in self.components.cloud.present.values()):
            text = (
                "some drifted nodes stayed to the end, so the result is not that of the new NodePool alone: their "
                "pods may be protected or fit on none of its nodes, or its budgets may need more time"
            )
            found.append(WarningRecord("blocked-drift", text, rank=Rank.DECISIVE))
        if isinstance(scaler, Karpenter) and scaler.cycles.found:
            text = (
                "Karpenter had to buy back a node that it had consolidated, and the run did not repeat this cycle; "
                "a real cluster may keep replacing nodes, unless the scheduling policy packs pods as Karpenter does"
            )
            found.append(WarningRecord("consolidation-cycle", text))
        return found

    def warnings(self, end_ns: int) -> Sequence[WarningRecord]:
        found = list(self.scenario_warnings())
        if self._replaced:
            found += dropped_lifetimes(self.setup.trace(), self._replaced)
        reserved = {group for reservation in self._fleet.reservations for group in reservation.groups}
        machines = [machine for machine in self.components.cloud.machines if machine.group in reserved]
        if any(machine.ordered or machine.returned is not None for machine in machines):
            text = "a reserved machine is billed only while it exists; if you pay for it anyway, give it the price 0"
            found.append(WarningRecord("idle-reservation", text, rank=Rank.DECISIVE))
        if not self.options.has_trace_nodes:
            found += of_kind("oversized-pods", too_large(self.components.cloud, expected_pods(self.setup.trace())))
        return found

    def plugin_effects(self) -> list[dict[str, Any]]:
        scaler = self.components.scaler
        return [] if scaler is None else list(scaler.plugins.effects())

    def tables(self, end_ns: int) -> dict[str, pa.Table]:
        from ksched.features.autoscaling.karpenter.karpenter import Karpenter

        tables = {}
        if isinstance(self.components.scaler, Karpenter):
            tables["kept_nodes"] = self.components.scaler.kept.table()
        if self._fleet.groups:
            tables["node_costs"] = node_costs(self.components.cloud, end_ns)
            needs_disk = bool(self._fleet.added and column(self.setup.trace().pods, "disk_b").any())
            tables["offerings"] = offerings_table(self.components.cloud, self._fleet.added, needs_disk=needs_disk)
        if self._fleet.recorded:
            kept = self.components.cloud.kept_by_minimum
            tables["recorded_groups"] = groups_table(
                self.setup.trace(), self.options, self._fleet.groups, self._fleet.recorded, kept
            )
        if self._fleet.pool_rows:
            tables["node_pools"] = pa.Table.from_pylist(self._fleet.pool_rows)
        return tables


FEATURE = AutoscalingFeature


def too_large(cloud: Cloud, pods: Iterable[ExpectedPod]) -> tuple[str, ...]:
    """Warn about pods that fit on no group's empty node."""
    offers = [allocatable_amounts(cloud.node(name, name).status) for name in cloud.groups]
    count = sum(
        pod.count
        for pod in pods
        if not any(all(offer.get(name, 0) >= least for name, least in pod.info.requests.items()) for offer in offers)
    )
    return (f"autoscaling: {count:,} pods ask for more than a node of any group has",) if count else ()


def node_costs(cloud: Cloud, end_ns: int) -> pa.Table:
    """Tabulate each machine's hourly price and lifetime, in order."""
    machines = cloud.machines
    return pa.table(
        {
            "node": pa.array([one.name for one in machines], pa.string()),
            "group": pa.array([one.group for one in machines], pa.string()),
            "price_per_hour": pa.array([cloud.price(one.group) for one in machines], pa.float64()),
            "t_from_us": pa.array([one.ordered // 1000 for one in machines], pa.int64()),
            "t_to_us": pa.array(
                [(end_ns if one.returned is None else one.returned) // 1000 for one in machines], pa.int64()
            ),
        }
    )


def offerings_table(cloud: Cloud, added: Mapping[str, AddedGroup], *, needs_disk: bool) -> pa.Table:
    """Tabulate the price and size of each group that may have a machine, and what is uncertain about it."""
    groups = [name for name, group in cloud.groups.items() if group.max or group.at_start]
    nodes = [cloud.node(name, name) for name in groups]
    allocatable = [allocatable_amounts(node.status) for node in nodes]
    doubts: dict[str, dict[str, str]] = {"assumed": {}, "unknown": {}, "untried": {}}
    for name, (offering, untried) in added.items():
        doubts["untried"][name] = ", ".join(untried)
        for source in (instance_types.Source.ASSUMED, instance_types.Source.UNKNOWN):
            topics = [topic for topic in offering.properties(source) if needs_disk or topic != instance_types.DISK]
            doubts[source][name] = ", ".join(topics)
    return pa.table(
        {
            "group": pa.array(groups, pa.string()),
            "price_per_hour": pa.array([cloud.price(name) for name in groups], pa.float64()),
            "cpu_milli": pa.array([amounts.get(CPU, 0) for amounts in allocatable], pa.int64()),
            "memory_b": pa.array([amounts.get(MEMORY, 0) for amounts in allocatable], pa.int64()),
            "gpu_count": pa.array([node_devices(node).count for node in nodes], pa.int32()),
            "instance_type": pa.array([node.metadata.labels.get(INSTANCE_TYPE_LABEL) for node in nodes], pa.string()),
            **{key: pa.array([texts.get(name, "") for name in groups], pa.string()) for key, texts in doubts.items()},
        }
    )


def place_of(found: PluginClass, base: Path) -> str:
    """Return a plugin reference that is independent of the working directory."""
    file, colon, name = found.reference.rpartition(":")
    return f"{(base / file).resolve()}:{name}" if colon and file.endswith(".py") else found.reference
