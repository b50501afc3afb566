"""The rules by which a node of a dump stays, and their wording in the answers of ``capacity`` and ``compare``."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import NamedTuple

KEPT = "kept"
CONTROL_PLANE = "control-plane"
VIRTUAL = "virtual"
SYSTEM_POOL = "system-pool"
LOCAL_VOLUME = "local-volume"
SHARED_VOLUME = "shared-volume"
PROTECTED = "protected"
UNMANAGED = "unmanaged-pod"
SCRATCH_DATA = "scratch-data"
NO_REPLACEMENT = "no-replacement"
JOB_FAILURE = "job-failure"
UNEXPLAINED = "unexplained"
UNMODELLED = "unmodelled"
DAEMON_SET = "daemon-set"
ROLLOUT = "rollout"
CRON_JOB = "cron-job"
RULES = (
    CONTROL_PLANE,
    VIRTUAL,
    SYSTEM_POOL,
    LOCAL_VOLUME,
    SHARED_VOLUME,
    PROTECTED,
    UNMANAGED,
    SCRATCH_DATA,
    NO_REPLACEMENT,
    JOB_FAILURE,
    UNEXPLAINED,
    UNMODELLED,
    DAEMON_SET,
    ROLLOUT,
    CRON_JOB,
)
"""The rules that the user can switch off by name."""


class Reason(NamedTuple):
    """The rule by which a node stays, a phrase that names the cause, and the key of the pod that stays with it."""

    rule: str
    text: str
    pod: str | None = None


def explain_reasons(reasons: Mapping[str, Reason], option: str) -> Iterator[str]:
    """Yield a sentence for each rule that keeps nodes and is not obvious. ``option`` switches a rule off."""
    groups: dict[tuple[str, str], list[str]] = {}
    for node, reason in sorted(reasons.items()):
        if reason.rule in (ROLLOUT, CRON_JOB):  # each workload that costs a node is named
            groups.setdefault((reason.rule, reason.text), []).append(node)
        elif reason.rule not in (CONTROL_PLANE, KEPT):
            groups.setdefault((reason.rule, ""), []).append(node)
    for (rule, _), (first, *others) in groups.items():
        sentence = f"Node {first} stays because of {reasons[first].text}"
        if others:
            sentence += f". The same rule keeps {len(others):,} more"
        if rule in RULES:
            sentence += f" ({option} {rule})"
        yield f"{sentence}."
