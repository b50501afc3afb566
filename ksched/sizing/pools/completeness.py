"""Refuse to size or drain a cluster from a dump that lacks a part of it."""

from __future__ import annotations

from ksched.errors import InputError
from ksched.framework.kubernetes.version import version_of_nodes
from ksched.objects.apis.policy import PodDisruptionBudget
from ksched.traces import Trace
from ksched.traces.formats import kubectl
from ksched.traces.kubernetes.cluster_record import PART_OF_CLUSTER, UNREAD_BUDGETS
from ksched.traces.kubernetes.inventory import EXPORT
from ksched.traces.kubernetes.recorded import recorded_objects
from ksched.traces.replaying.nodes import cluster_nodes


def is_snapshot(trace: Trace) -> bool:
    """Return whether a trace has the pods of one moment. If they declare their usage, its replays still take time."""
    return trace.manifest.replay_mode == "snapshot" or trace.manifest.importer == kubectl.__name__


def require_whole_cluster(trace: Trace) -> None:
    """Raise InputError if a dump shows that pods or nodes are missing: its nodes would look emptier than they are."""
    if not is_snapshot(trace) or trace.nodes["details"].null_count:
        return  # a history, or the dump's pods on nodes of the user's choice
    for warning in trace.manifest.warnings:
        if warning.kind in PART_OF_CLUSTER:
            hint = f"{EXPORT}\n  if this is the whole cluster, add --whole-cluster"
            raise InputError(f"holds only a part of the cluster: {warning.text}", where=_files(trace), hint=hint)


def check_budgets(trace: Trace) -> str | None:
    """Return why a dump gets no drain script; None if it shows all disruption budgets, or that there are none.

    Raises:
        InputError: The dump is of a running cluster. Only a file that no kubelet has reported to gets a plan anyway.
    """
    unread = [warning.text for warning in trace.manifest.warnings if warning.kind == UNREAD_BUDGETS]
    has_budgets = any(isinstance(obj, PodDisruptionBudget) for obj in recorded_objects(trace))
    if not unread and (has_budgets or trace.manifest.lists_budgets):
        return None
    problem = unread[0] if unread else "the dump has no PodDisruptionBudgets, which could block the drain"
    if version_of_nodes(cluster_nodes(trace)):
        raise InputError(problem, where=_files(trace), hint=f"{EXPORT}\n  if the cluster has none, add --no-budgets")
    return f"there is no drain script, since {problem}; use `ksched snapshot`, or --no-budgets if the cluster has none"


def _files(trace: Trace) -> str:
    return ", ".join(file.name for file in trace.manifest.source_files[:3]) or trace.where
