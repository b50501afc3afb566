"""How a user supplies an input that a plugin reads. Each entry point names only the options that it has."""

from __future__ import annotations

from dataclasses import dataclass, replace

from ksched.objects.wellknown import ESTIMATED_RUN, PRICE_ANNOTATION


@dataclass(frozen=True, slots=True)
class Remedies:
    """What to do about each missing input, at one entry point."""

    estimates: str
    usage: str
    calls: str
    round_trips: str
    signals: str
    prices: str
    column: str
    """For an optional column of jobs. ``{meaning}`` is its name in an import, and ``{key}`` is that on a pod."""


def _of_objects(entry_point: str) -> Remedies:
    """Return the remedies of an entry point that has only Kubernetes objects as its input."""
    no_option = f"{entry_point} has no option for that, so try the policy with `ksched compare`"
    return Remedies(
        estimates=f"give the pods the annotation {ESTIMATED_RUN}",
        usage=no_option,
        calls=no_option,
        round_trips=no_option,
        signals=no_option,
        prices=f"give the nodes the annotation {PRICE_ANNOTATION}",
        column="give the pods the label or annotation {key}",
    )


REPLAY = Remedies(
    estimates="give the trace some, as with replay: {estimates: run-time}",
    usage="a replay gets one from the key usage, or from measured usage",
    calls="set the key traffic.calls (`ksched compare --calls FILE`), or take the workload bytedance",
    round_trips="set the key traffic.round_trips (`ksched compare --round-trips FILE`)",
    signals="give the job table the key signals (`ksched compare --signals FILE`)",
    prices="give a trace prices, as with `ksched compare --price`",
    column="add it to the job table, or name it in the key columns (`ksched compare --column {meaning}=HEADER`)",
)
"""A stored run serves `compare`, `run` and `evaluate` alike, so these name the key, and say whose the option is."""
EXPLAIN = _of_objects("`ksched explain`")
SIZING = replace(_of_objects("`ksched capacity` on a dump"), prices="add --price")
PLAY = replace(_of_objects("`ksched play`"), usage="give the scenario the key usage")
SERVE = _of_objects("`ksched serve`")
TEST_CLUSTER = replace(_of_objects("a test cluster"), usage='give the cluster options={"usage": {}}')
LIVE = replace(
    _of_objects("a real scheduler"),
    usage="install one in the cluster",
    calls="add --calls FILE",
    round_trips="add --round-trips FILE",
    signals="add --signals FILE",
)
"""Those of `ksched scheduler` and `ksched extender`."""
