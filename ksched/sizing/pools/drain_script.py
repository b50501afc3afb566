"""Write a plan's drain as the kubectl commands that carry it out."""

from __future__ import annotations

import shlex
from collections import Counter
from collections.abc import Container, Mapping, Sequence
from typing import NamedTuple

from ksched.objects import Node, Pod
from ksched.sizing.pools.cluster import Replica

_FUNCTIONS = r"""
# retry COMMAND...: repeat a command until it succeeds, or stop after 15 minutes.
retry() {
    attempts=0
    until "$@"; do
        attempts=$((attempts + 1))
        if [ "$attempts" -ge 180 ]; then echo "Gave up on: $*. The nodes are still cordoned." >&2; exit 1; fi
        sleep 5
    done
}
# evict NAMESPACE POD: fails while a disruption budget forbids it.
evict() {
    printf '{"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": "%s"}}' "$2" |
        kubectl create --raw "/api/v1/namespaces/$1/pods/$2/eviction" -f - >/dev/null
}
# placed NAMESPACE KIND/NAME COUNT: whether so many pods of a controller have a node and are not ending.
placed() {
    owner='.metadata.ownerReferences[?(@.controller==true)]'
    [ "$(kubectl get pods -n "$1" --field-selector 'spec.nodeName!=,status.phase!=Failed,status.phase!=Succeeded' \
        -o "jsonpath={range .items[*]}{$owner.kind}/{$owner.name}{.metadata.deletionTimestamp}{'\n'}{end}" |
        grep -cxF -- "$2")" -ge "$3" ]
}"""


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


def drain_script(steps: Mapping[str, Sequence[str]], added: int, moves: Sequence[Move] = ()) -> str:
    """Return a shell script. ``steps`` has the flags of each node, in order; ``added`` nodes must join first."""
    lines = [
        "#!/bin/sh",
        "# Read this before you run it. It acts on kubectl's current context, and assumes that the cluster is still",
        "# as in the dump and that its scheduler runs the plan's policy. Deleting a Node does not stop its machine.",
        "set -e",
    ]
    if added:
        lines.append(f"echo 'First add the nodes ({added}) that nodes.csv lists; then delete this line.' >&2; exit 1")
    lines.append("# All nodes are cordoned first, so that no pod moves twice.")
    lines += [shlex.join(["kubectl", "cordon", "--", name]) for name in steps]
    if moves:
        lines.append(_FUNCTIONS)
    for move in moves:
        lines += ["", "# Pods that are evicted later could take the places of these, so they move now."]
        lines += [shlex.join(["retry", "evict", *pod.split("/")]) for pod in move.pods]
        for owner, count in move.owners.items():
            lines.append(shlex.join(["retry", "placed", *owner.split("/", 1), str(count)]))
    for name, flags in steps.items():
        lines += ["", shlex.join(["kubectl", "drain", *flags, "--", name])]
        lines.append(shlex.join(["kubectl", "delete", "node", "--", name]))
    return "\n".join(lines) + "\n"
