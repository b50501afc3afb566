"""Final states of jobs and replicas, and the reasons that ksched itself gives for them."""

from __future__ import annotations

from typing import Final

COMPLETED: Final = "completed"
KILLED: Final = "killed"
FAILED: Final = "failed"
NEVER_STARTED: Final = "never_started"
STILL_RUNNING: Final = "still_running"
DELETED: Final = "deleted"
REJECTED_BY_POLICY: Final = "rejected"
"""Ended by a job policy. A job that fits no node is ``NEVER_STARTED`` instead, with the reason ``REJECTED``."""
ALL: Final = (COMPLETED, KILLED, FAILED, NEVER_STARTED, STILL_RUNNING, DELETED, REJECTED_BY_POLICY)
LOST: Final = (KILLED, FAILED, REJECTED_BY_POLICY)

INTERRUPTED: Final = ("preempted", "evicted", "failed")
"""Values of ``pods.outcome`` for an attempt that was stopped before its end."""

PREEMPTED: Final = "Preempted"
NODE_LOST: Final = "NodeLost"
DESCHEDULED: Final = "Descheduled"
NODE_SCALE_DOWN: Final = "NodeScaleDown"
RESIZED: Final = "Resized"
MOVES: Final = (DESCHEDULED, NODE_SCALE_DOWN, RESIZED)
"""The reasons of evictions that a component has chosen."""
GANG_RESTART: Final = "GangRestart"
EVICTED: Final = "Evicted"
"""Evicted by the kubelet under node pressure, or by a client that is not known."""
WAITING_FOR_DEPENDENCY: Final = "WaitingForDependency"
REJECTED: Final = "Rejected"
"""Begins the reason of a job that was rejected at its submission, since the empty cluster could not run it."""
GIVEN_UP: Final = "Given up"
"""Begins that of a job which had waited when it turned out that it could never start."""

REJECTIONS: Final = "^(OutOf.*|NodeAffinity|NodePorts|TaintToleration|UnexpectedAdmissionError)$"
"""Pattern of the reasons with which a kubelet rejects a pod that was bound to its node."""
