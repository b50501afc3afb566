"""Run a scenario in a new cluster."""

from __future__ import annotations

import warnings
from dataclasses import replace
from functools import partial
from itertools import count
from typing import cast

from ksched.cluster.apiserver.informer import Informer
from ksched.cluster.controllers.nodes.taints import NOT_READY, has_taint
from ksched.common.documents import validated
from ksched.errors import InputError
from ksched.experiments.expand import Cell
from ksched.features.faults.feature import FaultsFeature
from ksched.framework.configure.private_copy import own_copy
from ksched.framework.diagnostics.plugin_watch import unknown_names_of
from ksched.objects import CPU, MEMORY, KubeObject, ManifestWarning, Node, Pod
from ksched.play.addons import TOPOLOGY_AWARE, addon_warnings, as_gang, with_reader
from ksched.play.applying import apply_step, note_refusal
from ksched.play.file import Play, Step
from ksched.play.record import HistoryRecorder, Record, Request
from ksched.play.remarks import (
    dropped_tolerances,
    excess_loads,
    inactive_autoscalers,
    invalid_loads,
    late_rules,
    missing_configuration,
    never_ending,
    unavailable_metrics,
    unbound_pods,
    unknown_schedulers,
    unmounted_claims,
    without_effect,
)
from ksched.runs.builder import AssembledCluster, ObjectKey, build_cluster
from ksched.runs.cluster_options import ClusterOptions
from ksched.runs.policies import ClusterTraits, Policy, PolicyFragment, complete, policy_of
from ksched.runs.run_spec import SchedulerSource
from ksched.tables.known_names import KnownNames
from ksched.tables.remedies import PLAY
from ksched.units import SECOND

_REGISTRATION = 5 * SECOND
"""The timeout for registration, since a node may be unready on purpose."""


def play(file: Play, cell: Cell) -> Record:
    r"""Run a scenario once.

    Args:
        file: The scenario, from :func:`read_play`.
        cell: One of ``file.cells``, which has one value of each axis.

    Returns:
        The history of the cluster's nodes and pods.

    Raises:
        InputError: A step cannot be applied.

    Examples:
        >>> from pathlib import Path
        >>> from ksched.play.file import read_play
        >>> from ksched.play.player import play
        >>> pod = "{apiVersion: v1, kind: Pod, metadata: {name: web}, spec: {containers: [{name: c, image: nginx}]}}"
        >>> _ = Path("web.yaml").write_text("nodes: {a: {}}\n---\n" + pod)
        >>> file = read_play(Path("web.yaml"))
        >>> [pod.node for pod in play(file, file.cells[0]).pods.values()]
        ['a']
    """
    try:
        return _play(file, cell)
    except InputError as error:
        error.where = error.where or file.where
        raise


def _scheduler(file: Play, policy: Policy, traits: ClusterTraits) -> SchedulerSource:
    """Complete the policy, and add the plugins that read the scenario's custom resources."""
    source = complete(policy, traits).source
    for name, supplied in file.readers.items():
        source = with_reader(source, name, supplied)
    return source


@own_copy()
def _play(file: Play, cell: Cell) -> Record:
    folder = file.path.resolve().parent
    options = validated(ClusterOptions, cell.cluster).located(folder)
    if file.descheduler is not None:
        if options.autoscaling.descheduler is not None:
            where = cell.cluster.where(("autoscaling", "descheduler"))
            raise InputError("a DeschedulerPolicy configures the descheduler too", where=where, hint="remove one")
        scaling = options.autoscaling.model_copy(update={"descheduler": file.descheduler})
        options = options.model_copy(update={"autoscaling": scaling})
    policy = policy_of(validated(PolicyFragment, cell.policy), folder, cell.policy.where(), options.kubernetes)
    if policy.fragment.command is not None:
        where = cell.policy.where(("command",))
        raise InputError("an external scheduler runs only in an experiment", where=where, hint="or use `ksched serve`")
    steps = file.steps
    applied = [obj for step in steps for obj in step.apply]
    traits = ClusterTraits.of_objects(applied)
    source = _scheduler(file, policy, traits)
    profiles = source.load().profiles
    if any(plugin.name == TOPOLOGY_AWARE for profile in profiles for plugin in profile.plugins()):
        numbers = count()
        steps = tuple(replace(step, apply=tuple(map(as_gang, step.apply, numbers))) for step in steps)
        source = _scheduler(file, policy, replace(traits, has_gangs=True))
    # As strict as a real api-server: Services, autoscalers and the like are only served there.
    strict = options.apiserver.model_copy(update={"admission": "strict"})
    options = options.model_copy(update={"apiserver": strict})
    nodes = [obj for step in steps if not step.at_ns for obj in step.apply if isinstance(obj, Node)]
    others = [step if step.at_ns else _without_nodes(step) for step in steps[1:]]
    record = Record(file.title(cell), file.span_ns, {}, {})
    refusals: list[str] = []
    cluster = build_cluster(
        options,
        source.load(),
        nodes,
        seed=cell.seed,
        folder=folder,
        where=cell.cluster.where,
        on_request=lambda *request: record.requests.append(Request(*request)),
        on_refusal=partial(note_refusal, refusals),
    )
    HistoryRecorder(cluster, record)
    created: list[Pod] = []
    cast("Informer[Pod]", cluster.scheduler.pods).add_handler(on_add=created.append)
    _await_registration(cluster)
    last_applied: dict[ObjectKey, KubeObject] = {(type(node), node.key): node for node in nodes}
    overloads: list[str] = []
    with unknown_names_of(profiles, lambda: KnownNames(cluster.scheduler.cache.table, created), PLAY) as unknown:
        for step in others:
            cluster.run(step.at_ns)
            overloads += excess_loads(cluster, MEMORY)
            apply_step(cluster, step, last_applied)
            overloads += excess_loads(cluster, MEMORY)
            if step.at_ns:
                record.marks.append((step.at_ns, step.title()))
        cluster.run(file.span_ns)
    if (faults := cluster.feature(FaultsFeature)) is not None:
        record.faults = faults.injector.records
    records = unknown.warnings()
    records += [warning for feature in cluster.features for warning in feature.scenario_warnings()]
    for warning in (
        *(warning for step in steps for warning in late_rules(step.apply)),
        *refusals,
        *without_effect(options, record),
        *(warning.message for warning in records),
        *dict.fromkeys([*cluster.kubelets.warnings, *unbound_pods(cluster)]),
        *unknown_schedulers(cluster),
        *unmounted_claims(cluster),
        *missing_configuration(applied),
        *addon_warnings(cluster, applied),
        *never_ending(cluster),
        *unavailable_metrics(applied),
        *invalid_loads(applied),
        *dict.fromkeys([*overloads, *excess_loads(cluster, MEMORY), *excess_loads(cluster, CPU)]),
        *dict.fromkeys(dropped_tolerances(cluster, applied)),
        *inactive_autoscalers(cluster),
    ):
        warnings.warn(f"{file.where}: {warning}", ManifestWarning, stacklevel=3)
    return record


def _without_nodes(step: Step) -> Step:
    return replace(step, apply=tuple(obj for obj in step.apply if not isinstance(obj, Node)))


def _await_registration(cluster: AssembledCluster) -> None:
    """Advance time until the scheduler sees the first nodes without the taint that they register with."""
    kernel, names = cluster.kernel, cluster.objects(Node).keys()
    deadline = kernel.now and kernel.now + _REGISTRATION  # without latencies it has happened already

    def is_done() -> bool:
        known = cluster.scheduler.cache.table.nodes
        return len(known) >= len(names) and not any(has_taint(node, NOT_READY, "NoSchedule") for node in known)

    while not is_done() and (upcoming := kernel.next_time()) is not None and upcoming <= deadline:
        cluster.run(upcoming)
