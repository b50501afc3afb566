"""Write a plan's drain as the kubectl commands that carry it out."""

from __future__ import annotations

import shlex
from collections.abc import Mapping, Sequence

from ksched.objects import Node, Pod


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


def drain_script(steps: Mapping[str, Sequence[str]], added: int) -> str:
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
    for name, flags in steps.items():
        lines += ["", shlex.join(["kubectl", "drain", *flags, "--", name])]
        lines.append(shlex.join(["kubectl", "delete", "node", "--", name]))
    return "\n".join(lines) + "\n"
