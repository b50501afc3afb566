"""Write a plan's drain as a shell script. Its functions are in ``drain_functions.sh``."""

from __future__ import annotations

import json
import shlex
from collections import Counter
from collections.abc import Collection, Container, Iterable, Iterator, Mapping, Sequence
from importlib.resources import files
from typing import NamedTuple

from ksched.objects import Node, Pod
from ksched.objects.core.tolerations import NO_EXECUTE, NO_SCHEDULE
from ksched.sizing.pools.cluster import Replica, SizedCluster
from ksched.sizing.pools.packing import tolerates_cordon

_NONE = "-"
"""An empty field in the script's tables."""


class Move(NamedTuple):
    """Pods to evict, by "namespace/name", and how many with a node each "namespace/Kind/name" must have afterwards."""

    pods: tuple[str, ...]
    owners: Mapping[str, int]


def first_moves(
    waves: Sequence[Sequence[Replica]], replicas: Sequence[Replica], placed: Container[str]
) -> tuple[Move, ...]:
    """Describe the waves of a drain. ``placed`` has the keys of the ``replicas`` that have a node in the end."""
    counts = Counter(_owner(replica) for replica in replicas if replica.pod.key in placed)
    return tuple(
        Move(tuple(replica.pod.key for replica in wave), {owner: counts[owner] for owner in map(_owner, wave)})
        for wave in waves
    )


def _owner(replica: Replica) -> str:
    owner = replica.pod.pod.metadata.controller
    return "" if owner is None else f"{replica.pod.namespace}/{owner.kind}/{owner.name}"


def drain_flags(node: Node, pods: Sequence[Pod]) -> tuple[str, ...]:
    """List the flags without which ``kubectl drain`` refuses a node that the plan may remove, or never finishes."""
    flags = ["--ignore-daemonsets"]
    controllers = [pod.metadata.controller for pod in pods]
    evicted = [pod for pod, owner in zip(pods, controllers, strict=True) if owner is None or owner.kind != "DaemonSet"]
    if any(volume.empty_dir is not None for pod in evicted for volume in pod.spec.volumes):
        flags.append("--delete-emptydir-data")
    if None in controllers:
        flags.append("--force")
    if node.spec.unschedulable:  # it may be unready, and then no kubelet confirms that its pods have ended
        flags.append("--skip-wait-for-delete-timeout=60")
    return tuple(flags)


def assumptions(cluster: SizedCluster, leaving: Collection[str], moves: Sequence[Move]) -> tuple[str, ...]:
    """Describe the cluster for which a drain is safe, in the rows that ``check_cluster`` of the script reads."""
    nodes = cluster.trace.nodes.select(["name", "details"]).to_pylist()
    details = {row["name"]: json.loads(row["details"] or "{}") for row in nodes}
    rows = []
    for name, node in cluster.present.items():
        own = details.get(name, {})
        taints = [taint.key or "" for taint in node.spec.taints if taint.effect in (NO_SCHEDULE, NO_EXECUTE)]
        rows.append(f"node {name} {own.get('uid', _NONE)} {_role(node, leaving)} {','.join(taints) or _NONE}")
        rows += [f"other {pod}" for pod in own.get("otherPods", ())]
    counts = Counter(_owner(replica) or replica.pod.key for replica in cluster.replicas)
    rows += [f"owner {owner} {count}" for owner, count in counts.items()]
    rows += _pod_rows(cluster, leaving, {pod for move in moves for pod in move.pods})
    return tuple(rows)


def _role(node: Node, leaving: Container[str]) -> str:
    if node.name in leaving:
        return "leaves"
    return "closed" if node.spec.unschedulable else "open"


def _pod_rows(cluster: SizedCluster, leaving: Collection[str], first: Container[str]) -> Iterator[str]:
    for name in leaving:
        for replica in cluster.residents[name]:
            # The script evicts a pod that moves first by its name, so no successor can stand in for it.
            successor = _NONE if replica.pod.key in first else _owner(replica) or _NONE
            # A pod that tolerates the cordon may have moved to any of these nodes in an earlier run.
            for node in leaving if tolerates_cordon(replica) else [name]:
                yield f"pod {node} {replica.pod.key} {successor}"


def drain_script(steps: Mapping[str, Sequence[str]], added: int, moves: Sequence[Move], assumed: Iterable[str]) -> str:
    """Return a shell script. ``steps`` has the flags of each node, in order; ``added`` nodes must join first."""
    lines = [
        "#!/bin/sh",
        "# Read this before you run it. It acts on kubectl's current context, and assumes that the scheduler runs the",
        "# plan's policy. Deleting a Node does not stop its machine. If it is interrupted, run it again.",
        "# The steps are at the end.",
        "set -e",
    ]
    if added:
        lines.append(f"echo 'First add the nodes ({added}) that nodes.csv lists; then delete this line.' >&2; exit 1")
    lines += ["", files(__package__).joinpath("drain_functions.sh").read_text(encoding="utf-8")]
    lines += ["plan=" + shlex.quote("\n".join(["", *assumed, ""])), "", "check_cluster", ""]
    lines.append("# All nodes are cordoned first, so that no pod moves twice.")
    lines += [_unless_gone(name, "cordon") for name in steps]
    for move in moves:
        lines += ["", "# Pods that are evicted later could take the places of these, so they move now."]
        lines += [shlex.join(["retry", "evict", *pod.split("/")]) for pod in move.pods]
        for owner, count in move.owners.items():
            lines.append(shlex.join(["retry", "placed", *owner.split("/", 1), str(count)]))
    for name, flags in steps.items():
        lines += ["", _unless_gone(name, "drain", *flags)]
        lines.append(shlex.join(["kubectl", "delete", "node", "--ignore-not-found", "--", name]))
    return "\n".join(lines) + "\n"


def _unless_gone(node: str, *arguments: str) -> str:
    return f"{shlex.join(['gone', node])} || {shlex.join(['kubectl', *arguments, '--', node])}"
