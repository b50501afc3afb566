"""What an experiment needs for a shipped metric to have a value, so that one without it is refused before its runs."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any, Literal, NamedTuple

from ksched.question import has_node_groups

Content = Literal[
    "gpu", "disk", "gangs", "deadline", "user", "tenant", "queue", "preferred affinity", "soft taints",
    "recorded nodes", "services", "prices", "power", "packing", "signal carbon", "signal price",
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
        return has_node_groups(self.config)


class Need(NamedTuple):
    """Something that a metric needs, how to get it, and the test for it."""

    what: str
    remedy: str
    is_met: Callable[[Setting], bool]
    table: str = ""
    """A table that the metric reads, and that may cost a replay (``Run.deferred_tables``)."""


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


def energy_need(option: Literal["carbon", "price"], example: str) -> Need:
    """Return the need that the trace has a signal, or the key ``energy`` the option of that name."""
    signal: Content = "signal carbon" if option == "carbon" else "signal price"

    def is_met(setting: Setting) -> bool:
        written = setting.experiment.get("energy")
        return (isinstance(written, Mapping) and written.get(option) is not None) or setting.trace_has(signal)

    remedy = f"give --signals FILE, use --energy {option}={example}, or write `energy: {{{option}: {example}}}`"
    return Need(f"a signal or the option `{option}` of the key `energy`", remedy, is_met)


TIMED = Need("a replay with times", "set `replay: {mode: timestamp}`", lambda setting: setting.mode == "timestamp")
FILLED = Need("a filled cluster", "set `replay: {mode: inflate}`", lambda setting: setting.mode == "inflate")


NODE_GROUPS = Need(
    "node groups",
    "use --autoscale or the key `autoscaling`, or ask for the nodes in use of a fixed cluster",
    lambda setting: setting.has_node_groups,
)


def owner_need(what: str, *columns: Content) -> Need:
    """Return the need that the job table had one of some columns."""
    return trace_need(f"jobs with {what}", "import a job table with such a column", *columns)


_OF_PARTS = {
    "gpu": trace_need("nodes with GPUs", "choose another part, such as cpu", "gpu"),
    "disk": trace_need("nodes with a disk", "choose another part, such as cpu", "disk"),
}


def needs_of_part(part: str) -> list[Need]:
    """List what the part of a shipped metric needs."""
    return [_OF_PARTS[part]] if part in _OF_PARTS else []
