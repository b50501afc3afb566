"""``ksched.capacity`` for a snapshot of a Kubernetes cluster: size its pools under each policy."""

from __future__ import annotations

import math
import sys
from collections import defaultdict
from collections.abc import Container, Iterable, Iterator, Sequence
from dataclasses import replace
from functools import lru_cache, partial
from pathlib import Path
from typing import Any

from ksched.common.garbage import rare_collections
from ksched.common.warning_record import WarningRecord
from ksched.errors import InputError
from ksched.experiments.file import SEED, plain_keys, rewritten
from ksched.experiments.plan import Plan, make_plan
from ksched.features.freed_nodes.reasons import CRON_JOB, JOB_FAILURE, NO_REPLACEMENT, SHARED_VOLUME
from ksched.framework import SchedulerConfiguration, TieBreak
from ksched.framework.cache import node_table
from ksched.framework.configure.private_copy import PrivateCopy
from ksched.framework.configure.profile import Profile
from ksched.framework.diagnostics.plugin_watch import unknown_names_of, watching_plugins
from ksched.framework.kubernetes.version import version_of_nodes
from ksched.objects import Node
from ksched.objects.wellknown import PRICE_ANNOTATION, ZONE_LABEL
from ksched.runs.cluster_options import FEATURE_KEYS
from ksched.runs.input_names import trace_names
from ksched.runs.run_spec import RunSpec
from ksched.sizing.pools.budgets import is_ready
from ksched.sizing.pools.cluster import Replica, SizedCluster
from ksched.sizing.pools.completeness import check_budgets, is_snapshot
from ksched.sizing.pools.drain_script import assumptions, drain_flags, first_moves
from ksched.sizing.pools.limits import named, obstacle
from ksched.sizing.pools.packing import Packing, needs_queue, tolerates_cordon, uncached
from ksched.sizing.pools.plan import PoolPlan, PoolPlanner
from ksched.sizing.pools.platforms import PLATFORM_LABELS
from ksched.sizing.pools.rehearsal import Rehearsal, Setback
from ksched.sizing.pools.result import PoolAnswer, PoolCapacity, PoolSize
from ksched.sizing.pools.spare_nodes import Loss
from ksched.sizing.pools.templates import (
    WorkloadTemplate,
    unknown_deployments,
    with_unknown_devices,
    workload_templates,
)
from ksched.sizing.pools.trials import Trials
from ksched.sizing.targets import Point, Sample, Target
from ksched.tables.known_names import KnownNames
from ksched.tables.remedies import SIZING
from ksched.traces import Trace
from ksched.traces.kubernetes.controllers import CONTROLLERS_VERSION, TEMPLATES_VERSION, jobs_without_failure_policies
from ksched.traces.kubernetes.recorded import is_cluster, require_nodes
from ksched.traces.kubernetes.scheduler_names import with_profiles
from ksched.traces.replaying.nodes import cluster_nodes
from ksched.traces.replaying.remarks import remarks

ALL_PLACED = "unscheduled_pods<=0"
SEEDS = (1, 2, 3)
"""The seeds of the tie-breaks under which an answer has to hold, unless the experiment gives some."""
_MANY_NODES = 1000
"""From this size on a search takes minutes, so its progress is also written to a log."""


def profiles_of(spec: RunSpec, copy: PrivateCopy | None = None) -> tuple[Profile, ...]:
    """Load the profiles of a run's policy, with a new copy of the user's plugins."""
    assert spec.scheduler is not None
    with (copy or PrivateCopy()).active():
        return spec.scheduler.load().without_sizing().profiles


def why_not_pools(plan: Plan, trace: Trace, targets: Sequence[Target], vary: str, kind: str | None) -> str | None:
    """Return why a search needs replays and a target; None if it can size pools."""
    spec, written = plan.selected[0], plan.experiment.document.data
    keeps_mode = spec.trace["mode"] == trace.manifest.replay_mode
    if not is_cluster(trace) or not (is_snapshot(trace) if keeps_mode else spec.trace["mode"] == "snapshot"):
        return "the workload is no snapshot of a Kubernetes cluster"
    require_nodes(trace)
    if [(one.name, one.holds(0), one.holds(1)) for one in targets] != [("unscheduled_pods", True, False)]:
        return "pools are sized so that every replica has a node, with no other target"
    if vary != "nodes" or kind is not None:
        return "all pools are sized, without 'kind' or 'vary'"
    options = {*written.get("cluster", ()), *written.get("trace", {}).get("replay", ()), *written.keys() & FEATURE_KEYS}
    if others := sorted(options - {"scheduler", "kubernetes", "mode", "max_pods", "decisions"}):
        return f"{others[0]} applies only to a replay"
    for one in plan.selected:
        if name := "an external scheduler" if one.external else needs_queue(profiles_of(one)):
            return f"{name} runs only in a replay, as it does not place pods one by one"
    return None


def size_pools(
    plan: Plan,
    trace: Trace,
    target: Target,
    folder: Path,
    *,
    drain: bool,
    survive: str | None,
    progress: bool,
    keep: Sequence[str] = (),
    release: Sequence[str] = (),
    no_budgets: bool = False,
) -> PoolCapacity:
    """Search for each policy of a plan. ``target`` describes the curve of the trials."""
    no_script = check_budgets(trace) if drain and not no_budgets else None
    experiment, written = plan.experiment, plan.experiment.document.data
    is_seeded = SEED in written or SEED in written.get("axes", ())
    seeds = [value.value for value in experiment.axes[SEED].values] if is_seeded else SEEDS
    has_version = "kubernetes" in written or "kubernetes" in written.get("cluster", ())
    if not has_version and (version := version_of_nodes(cluster_nodes(trace))):
        changed = rewritten(experiment, plain_keys(experiment) | {"kubernetes": version}, f"for Kubernetes {version}")
        plan = make_plan(changed, data=plan.selected[0].data)
    runs = {cell["policy"]: run.spec for run in plan.runs for cell in run.cells}
    specs = {policy: runs[policy] for policy in experiment.axis_values["policy"]}
    answers, points = {}, {}
    of_plugins: list[WarningRecord] = []
    with rare_collections():
        max_pods = plan.selected[0].config["replay"]["max_pods"]
        cluster_of = lru_cache(maxsize=1)(
            partial(SizedCluster, drain=drain, max_pods=max_pods, keep=keep, release=release)
        )
        for policy, spec in specs.items():
            profiles = profiles_of(spec)
            cluster = cluster_of(with_profiles(trace, (profile.scheduler_name for profile in profiles)))
            if survive == "zone" and len(set(cluster.zone_of.values()) - {""}) < 2:
                hint = f"at least two values of the label {ZONE_LABEL} are needed; otherwise use --survive node"
                raise InputError("the cluster has no second zone to survive in", where="survive", hint=hint)
            templates = workload_templates(cluster)
            planner = _planner(cluster, templates, policy, spec, seeds, survive, progress)
            plugins = [plugin.record for profile in profiles for plugin in profile.plugins()]
            known_names = partial(_known_names, trace, cluster, profiles[0])
            with unknown_names_of(profiles, known_names, SIZING) as unknown, watching_plugins(plugins) as watch:
                pool_plan = planner.run()
            answers[policy] = _answer(cluster, pool_plan)
            unknown.check_resources()
            of_plugins += watch.warnings()
            of_plugins += unknown.warnings()
            trials = sorted(pool_plan.sized.trials.items(), key=lambda item: -item[1])
            pending = {sum(sizes): count for sizes, count in trials}
            samples = {total: Sample((count,), count, math.nan) for total, count in sorted(pending.items())}
            points[policy] = {float(total): Point([target], one, (one,)) for total, one in samples.items()}
    present = {name: cluster.pool_of[name] for name in cluster.present}
    evicted = [pod for answer in answers.values() for node in answer.drain_steps for pod in cluster.residents[node]]
    removes_nodes = any(cluster.removal_order(answer.nodes) for answer in answers.values())
    warnings = (
        *filter(None, [no_script]),
        *(choice.reason for choice in plan.choices),
        *dict.fromkeys(warning.message for warning in (*of_plugins, *remarks(trace, "snapshot"))),
        *(_unchecked_warnings(cluster, templates) if removes_nodes else ()),
        *_warnings(cluster, survive),
        *_template_warnings(trace, cluster, cluster.replicas if survive else evicted),
        *_drain_warnings(evicted),
        *_volume_warnings(cluster, answers.values()),
    )
    pending_now = sum(replica.node is None for replica in cluster.replicas)
    unready_now = sum(not is_ready(replica.pod) for replica in cluster.replicas if replica.node is not None)
    facts = (answers, points, [target], "nodes", None, len(present), folder, trace.notes)
    result = PoolCapacity(*facts, present, drain, survive, warnings, pending_now, unready_now, has_script=not no_script)
    return result if trace.nodes["price"].null_count else _with_costs(result, cluster)


def _with_costs(result: PoolCapacity, cluster: SizedCluster) -> PoolCapacity:
    """Price today's nodes and those of each answer. An added node costs as much as the one that it copies."""
    nodes = list(cluster.present.values())
    for answer in result.answers.values():
        nodes += answer.nodes
    prices = {node.name: float(node.metadata.annotations[PRICE_ANNOTATION]) for node in nodes}
    answers = {}
    for policy, answer in result.answers.items():
        answers[policy] = replace(answer, cost=math.fsum(prices[node.name] for node in answer.nodes))
    return replace(result, answers=answers, prices=prices, cost_now=math.fsum(prices[name] for name in result.present))


def _planner(
    cluster: SizedCluster,
    templates: Sequence[WorkloadTemplate],
    policy: str,
    spec: RunSpec,
    seeds: Sequence[int],
    survive: str | None,
    progress: bool,
) -> PoolPlanner:
    tie_break = TieBreak(spec.config["cluster"]["scheduler"]["tie_break"])

    def pack(nodes: Sequence[Node], replicas: Sequence[Replica], seed: int, **options: Any) -> Packing:
        with PrivateCopy().active() as copy:
            return Packing(cluster, profiles_of(spec, copy), nodes, replicas, seed, tie_break, **options)

    def configure() -> SchedulerConfiguration:
        assert spec.scheduler is not None
        configuration = spec.scheduler.load()
        return replace(configuration, profiles=tuple(map(uncached, configuration.profiles)))

    def rehearse(nodes: Sequence[Node], waves: Sequence[Sequence[Replica]]) -> list[Setback]:
        with PrivateCopy().active():
            return Rehearsal(cluster, configure(), nodes, seeds[0], tie_break, waves).run()

    def show(text: str) -> None:
        if progress and (sys.stderr.isatty() or len(cluster.present) >= _MANY_NODES):
            sys.stderr.write(f"{policy}, {text}\n")

    new_trials = partial(Trials, cluster, configure=configure, seed=seeds[0], tie_break=tie_break)
    distinct_seeds = seeds[:1] if tie_break is TieBreak.NAME else seeds
    return PoolPlanner(cluster, pack, rehearse, templates, new_trials, distinct_seeds, survive, show)


def _answer(cluster: SizedCluster, plan: PoolPlan) -> PoolAnswer:
    sized = plan.sized
    names = [pool.name for pool in cluster.pools]
    rows = zip(cluster.pools, sized.sizes, sized.bounds, sized.limits, strict=True)
    steps = _drain_steps(cluster, sized.nodes)
    moving = _moving_services(cluster, steps)
    moves = first_moves(sized.waves, cluster.replicas, sized.placement)
    return PoolAnswer(
        None if plan.unplaceable else sum(sized.sizes),
        in_any_order=None if sized.in_any_order is None else dict(zip(names, sized.in_any_order, strict=True)),
        pools={pool.name: PoolSize(len(pool.nodes), size, bound, limit) for pool, size, bound, limit in rows},
        lower_bound=sized.total_bound,
        nodes=tuple(sized.nodes),
        reasons=plan.reasons,
        added={node.name: cluster.pool_of[node.name] for node in sized.nodes if node.name not in cluster.present},
        afresh=plan.afresh,
        in_place_for=plan.in_place_for,
        losses=dict(map(_described, plan.losses)),
        outages=tuple(name for name, pods in moving.items() if len(pods) == 1),
        unprotected=tuple(
            name
            for name, pods in moving.items()
            if len(pods) > 1 and cluster.budgets.allows_together([replica.pod for replica in pods])
        ),
        drain_steps=steps,
        first_moves=moves,
        assumptions=assumptions(cluster, steps, moves) if steps else (),
        placement=sized.placement,
        unplaceable={one.replica.pod.key: obstacle([one]) for one in plan.unplaceable},
        unsaved={one.replica.pod.key: obstacle([one._replace(loss=None)]) for one in plan.unsaved},
    )


def _described(loss: Loss) -> tuple[str, str]:
    template = loss.template
    if not template.is_idle:
        return template.purpose, loss.effect
    if template.rule == CRON_JOB:
        return f"a Job of the suspended {template.title}", loss.effect
    return f"a first replica of {template.title}", loss.effect


def _moving_services(cluster: SizedCluster, leaving: Container[str]) -> dict[str, list[Replica]]:
    """Return the ready pods of the services that have none on a node that stays, in the order of their names."""
    ready = defaultdict(list)
    for replica in cluster.replicas:
        is_service = replica.pod.pod.metadata.controller is not None and not replica.is_of_job
        if is_service and replica.node is not None and is_ready(replica.pod):
            ready[replica.workload].append(replica)
    return {name: ready[name] for name in sorted(ready) if all(replica.node in leaving for replica in ready[name])}


def _drain_steps(cluster: SizedCluster, kept: Sequence[Node]) -> dict[str, tuple[str, ...]]:
    if not cluster.drain:
        return {}
    steps = {}
    for node in cluster.removal_order(kept):
        pods = [*cluster.daemon_pods[node.name], *(replica.pod for replica in cluster.residents[node.name])]
        steps[node.name] = drain_flags(node, [pod.pod for pod in pods])
    return steps


def _warnings(cluster: SizedCluster, survive: str | None) -> Iterator[str]:
    for daemon_set, node in cluster.unfit_daemons.items():
        yield f"DaemonSet {daemon_set} does not fit on nodes such as {node}, and is left out there"
    if cordoned := [node.name for pool in cluster.pools for node in pool.nodes if node.spec.unschedulable]:
        yield f"cordoned or unready nodes take no pods, and go unless they have a reason to stay: {named(cordoned)}"
    for label, workloads in cluster.platforms.unselected.items():
        yield (
            f"the plan keeps pods on their {PLATFORM_LABELS[label]}, but the scheduler would not; first give these a "
            f"nodeSelector for {label}: {named(sorted(workloads))}"
        )
    lost = [reason.text for _, reason in cluster.replacements.reasons if reason.rule in (NO_REPLACEMENT, JOB_FAILURE)]
    lost += [reason.text for reason in cluster.reasons.values() if reason.rule == SHARED_VOLUME]
    if survive and lost:
        more = f" (and {len(lost) - 1} more)" if len(lost) > 1 else ""
        yield f"at any size, some pods may not survive the loss of their node: {lost[0]}{more}"
    if survive == "zone" and (strict := list(_strictly_spread(cluster))):
        yield (
            "until the Nodes of a lost zone are deleted, a hard spread over zones keeps replicas pending, unless its "
            f"nodeTaintsPolicy is Honor: {named(strict)}"
        )


def _known_names(trace: Trace, cluster: SizedCluster, profile: Profile) -> KnownNames:
    """Collect the names of the whole cluster, since a trial has only some of its nodes."""
    table = node_table(profile.features)
    for node in cluster.present.values():
        table.add_node(node)
    return trace_names(trace, "snapshot", table)


def _template_warnings(trace: Trace, cluster: SizedCluster, replaced: Sequence[Replica]) -> Iterator[str]:
    """Say where the replacements of pods are unknown, or differ from them."""
    if trace.manifest.importer_version < CONTROLLERS_VERSION:
        yield (
            "ksched 0.6.0 or earlier imported this dump, so it lacks pod templates, Jobs' failure limits and scheduler "
            "names, and evicted pods are assumed to return unchanged; import it again"
        )
    elif assumed := [replica.workload for replica in replaced if replica.pod.key in cluster.replacements.assumed]:
        yield (
            f"the dump lacks the controller or the revision of some pods, which are assumed to return unchanged: "
            f"{named(assumed)}; `ksched snapshot` exports the controllers"
        )
    if jobs := jobs_without_failure_policies(trace):
        yield (
            "snapshots of ksched 0.6.0 or earlier lack podFailurePolicy and backoffLimitPerIndex, by which an eviction "
            f"may fail a Job ({named(jobs)}); if this is one, take it again"
        )
    changed = [replica.workload for replica in cluster.replicas if replica.replaced().pod.spec is not replica.pod.spec]
    if changed and not cluster.drain:
        yield f"pods keep their current specs, but their templates differ, which --drain counts: {named(changed)}"


def _unchecked_warnings(cluster: SizedCluster, templates: Sequence[WorkloadTemplate]) -> Iterator[str]:
    """Say which rollouts and Jobs could not be tried."""
    if CONTROLLERS_VERSION <= cluster.trace.manifest.importer_version < TEMPLATES_VERSION:
        yield "ksched 0.18.0 or earlier imported this dump, so it lacks CronJobs and the nodes' UIDs; import it again"
    if unknown := unknown_deployments(templates, cluster.replicas):
        yield (
            f"the dump lacks Deployments, so no room is kept for their rollouts: {named(unknown)}; "
            "`ksched snapshot` exports them and the CronJobs"
        )
    if claiming := with_unknown_devices(templates):
        yield f"no devices are kept for the claims of workloads without pods; use --keep POOL: {named(claiming)}"


def _drain_warnings(evicted: Sequence[Replica]) -> Iterator[str]:
    if bare := [replica.pod.key for replica in evicted if replica.pod.owner is None]:
        yield f"a drain deletes pods without a controller, and nothing creates them again: {named(bare)}"
    if tolerant := [replica.workload for replica in evicted if tolerates_cordon(replica)]:
        yield f"pods that tolerate a cordon may return to a drained node, and end when it is deleted: {named(tolerant)}"


def _volume_warnings(cluster: SizedCluster, answers: Iterable[PoolAnswer]) -> Iterator[str]:
    """Warn if the user has released the rule ``shared-volume``, and a plan moves a pod that it would have kept."""
    sharing = [replica for replica in cluster.replicas if replica.pod.key in cluster.rules.sharing_volumes]
    moved = [
        replica.workload
        for answer in answers
        for replica in sharing
        if answer.placement.get(replica.pod.key, replica.node) != replica.node
    ]
    if moved:
        yield f"pods that share a ReadWriteOnce volume move, and cannot all start on different nodes: {named(moved)}"


def _strictly_spread(cluster: SizedCluster) -> Iterator[str]:
    """Yield the workloads with more replicas than the other zones may take while one zone counts as empty."""
    zones, counts = len(set(cluster.zone_of.values()) - {""}), dict[str, int]()
    for replica in cluster.replicas:
        counts[replica.workload] = counts.get(replica.workload, 0) + 1
        for rule in replica.pod.spec.topology_spread_constraints:
            is_hard = rule.topology_key == ZONE_LABEL and rule.when_unsatisfiable == "DoNotSchedule"
            if (
                is_hard
                and rule.node_taints_policy != "Honor"
                and counts[replica.workload] > (rule.max_skew or 1) * (zones - 1)
            ):
                yield replica.workload
