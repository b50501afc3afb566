"""What an experiment needs for a shipped metric to have a value, so that one without it is refused before its runs.

A feature lists the needs of its metrics in ``NEEDS`` of its report module.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping
from typing import Any, Literal, NamedTuple

from ksched import features

Content = Literal[
    "gpu", "disk", "gangs", "deadline", "user", "tenant", "queue", "preferred affinity", "soft taints", "recorded nodes"
]  # fmt: skip


class Setting(NamedTuple):
    """What is known of a run before it starts.

    Attributes:
        config: Its configuration, as in run.json.
        experiment: The keys of its experiment.
        features: The features that take part in some run of that experiment.
        trace_has: Tests whether its trace has something.
    """

    config: Mapping[str, Any]
    experiment: Mapping[str, Any]
    features: frozenset[str]
    trace_has: Callable[[Content], bool]

    @property
    def mode(self) -> str:
        """The replay mode."""
        return str(self.config["replay"]["mode"])

    @property
    def has_node_groups(self) -> bool:
        """Whether nodes other than the trace's may join."""
        options = self.config["cluster"].get("autoscaling", {})
        return bool(options.get("groups") or options.get("recorded"))


class Need(NamedTuple):
    """Something that a metric needs, how to get it, and the test for it."""

    what: str
    remedy: str
    is_met: Callable[[Setting], bool]


def feature_need(feature: str, what: str, remedy: str) -> Need:
    """Return the need that a feature takes part."""
    return Need(what, remedy, lambda setting: feature in setting.features)


def trace_need(what: str, remedy: str, *contents: Content) -> Need:
    """Return the need that the trace has one of some contents. Node groups may add what its nodes lack."""
    of_nodes = {"gpu", "disk", "soft taints"}.intersection(contents)
    return Need(
        what,
        remedy,
        lambda setting: any(map(setting.trace_has, contents)) or bool(of_nodes and setting.has_node_groups),
    )


def _energy_need(option: str, example: str) -> Need:
    def is_met(setting: Setting) -> bool:
        written = setting.experiment.get("energy")
        return isinstance(written, Mapping) and written.get(option) is not None

    return Need(f"the option `{option}` of the key `energy`", f"write `energy: {{{option}: {example}}}`", is_met)


TIMED = Need("a replay with times", "set `replay: {mode: timestamp}`", lambda setting: setting.mode == "timestamp")
_UNTIMED = Need("a replay without times", "ask for `energy`", lambda setting: setting.mode != "timestamp")
_FILLED = Need("a filled cluster", "set `replay: {mode: inflate}`", lambda setting: setting.mode == "inflate")
_ENERGY = Need(
    "a power model",
    "write `energy: true` in the experiment",
    lambda setting: setting.experiment.get("energy") not in (None, False),
)
_PROBE = Need(
    "the probe `fragmentation`",
    "write `probes: [fragmentation]` in the experiment",
    lambda setting: "fragmentation" in setting.config["probes"],
)
_OWNER_COLUMN = "import a job table with such a column"
_NEEDS: dict[str, tuple[Need, ...]] = {
    r"(job_)?(pending|wait|completion)_\w+|makespan|goodput|wasted_work|(finished|lost)_pods": (TIMED,),
    r"(slowdown|waiting|share|finish_time_fairness)_\w+|jain_index|deadline_misses": (TIMED,),
    r"\w+_by_user\w*": (trace_need("jobs with users", _OWNER_COLUMN, "user"),),
    r"\w+_by_tenant\w*": (trace_need("jobs with tenants", _OWNER_COLUMN, "tenant"),),
    r"\w+_by_queue\w*": (trace_need("jobs with queues", _OWNER_COLUMN, "queue"),),
    "jain_index": (trace_need("jobs with users, tenants or queues", _OWNER_COLUMN, "user", "tenant", "queue"),),
    "deadline_misses": (trace_need("jobs with deadlines", _OWNER_COLUMN, "deadline"),),
    "idle_final": (_FILLED,),
    r"idle_gpu_final|fragmentation_\w+": (_PROBE,),
    "energy|energy_price|carbon": (_ENERGY, TIMED),
    "energy_price": (_energy_need("price", "0.2"),),
    "carbon": (_energy_need("carbon", "300"),),
    "power_final": (_ENERGY, _UNTIMED),
    "preferences_met": (
        trace_need(
            "pods with a preferred node affinity",
            "add a column `prefers` to the job table, or use `ksched traces edit --mark-jobs`",
            "preferred affinity",
        ),
    ),
    "untolerated_taints": (
        trace_need(
            "nodes with a PreferNoSchedule taint",
            "add a column `taints` to the node table, or use `ksched traces edit --mark-nodes`",
            "soft taints",
        ),
    ),
}
"""By a pattern of metrics' names."""
_OF_PARTS = {
    "gpu": trace_need("nodes with GPUs", "choose another part, such as cpu", "gpu"),
    "disk": trace_need("nodes with a disk", "choose another part, such as cpu", "disk"),
}


def needs_of(metric: str, part: str = "") -> list[Need]:
    """List what a shipped metric, or a part of it, needs."""
    needs = [need for module in features.modules("report") for need in getattr(module, "NEEDS", {}).get(metric, ())]
    if not needs:
        needs = [need for pattern, own in _NEEDS.items() if re.fullmatch(pattern, metric) for need in own]
    return [*needs, _OF_PARTS[part]] if part in _OF_PARTS else needs
