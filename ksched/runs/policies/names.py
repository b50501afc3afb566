"""Policies given by name: ``default``, a plugin, a scoring strategy such as ``MostAllocated``, or ``A+B``."""

from __future__ import annotations

import os
from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path
from typing import Any, NamedTuple

from ksched.common.signals import PRICE
from ksched.errors import InputError
from ksched.framework import default_configuration
from ksched.framework.configure import registry
from ksched.framework.configure.registry import FIT, SCORING_STRATEGIES
from ksched.framework.configure.spellings import meant_name
from ksched.framework.normalizers import MAX_NODE_SCORE

DEFAULT = "default"
TABLE_SUFFIXES = (".csv", ".tsv")
"""Those of a table of requests."""
WITH_PREFERENCES = "+prefs"
"""Ends the name of a rival that also gets the default scores for its workload's preferences."""
DECIDING_WEIGHT = MAX_NODE_SCORE + 1
"""One point at this weight outweighs any score at weight 1, which thus only breaks ties."""
DIKTYO = "Diktyo"
"""The profile in pkg/networkaware of kubernetes-sigs/scheduler-plugins."""
_DIKTYO_PLUGINS = ("TopologicalSort", "NetworkOverhead")
_DIKTYO_WEIGHTS = {
    "NetworkOverhead": 5,
    "NodeResourcesBalancedAllocation": 1,
    # Of the default scores of its time, that profile disables only NodeResourcesFit.
    "TaintToleration": 3,
    "NodeAffinity": 2,
    "PodTopologySpread": 2,
    "InterPodAffinity": 2,
    "ImageLocality": 1,
}


class Addition(NamedTuple):
    """A plugin that a policy gets without naming it."""

    plugin: str
    reason: str

    def __str__(self) -> str:
        return f"{self.plugin}: {self.reason}"


class QueuePolicy(NamedTuple):
    """What a name such as ``backfill`` stands for. ``estimates`` is the replay option that it needs, if any."""

    description: str
    plugins: tuple[str, ...]
    estimates: str | None = None
    args: Mapping[str, Mapping[str, Any]] = {}


_BACKFILL = QueuePolicy(
    "In the same order, but a later job may start if it does not delay the first.", ("Fifo", "Backfill")
)
_SHORTEST = QueuePolicy("The shortest estimated run time first.", ("ShortestJobFirst",))
SURVEYED_QUEUE_POLICIES = {
    "fcfs": QueuePolicy(
        "Jobs start strictly in the order of submission.", ("Fifo",), args={"Fifo": {"headOfLine": True}}
    ),
    "backfill": _BACKFILL._replace(estimates="requested"),
    "backfill-oracle": _BACKFILL._replace(estimates="run-time"),
    "shortest-first": _SHORTEST._replace(estimates="requested"),
    "shortest-oracle": _SHORTEST._replace(estimates="run-time"),
}
"""The queue policies of ``ksched compare TRACE``, by name."""
ESTIMATING_POLICIES = {
    "sjf": _SHORTEST,
    "srtf": QueuePolicy("The least remaining time first, with preemption.", ("ShortestRemainingTime",)),
    "srsf": QueuePolicy(
        "The least remaining time multiplied by the job's size first, with preemption.",
        ("ShortestRemainingTime",),
        args={"ShortestRemainingTime": {"by": "service"}},
    ),
    "mct": QueuePolicy("Each job takes the node on which it would end first.", ("MCT",)),
    "min-min": QueuePolicy("The job that can end first chooses its node first.", ("MinMin",)),
    "max-min": QueuePolicy("The job whose earliest end is the latest chooses its node first.", ("MaxMin",)),
    "sufferage": QueuePolicy("The job that would lose most on its second-best node chooses first.", ("Sufferage",)),
    "lp-rounding": QueuePolicy("A rounded linear programme for the shortest makespan.", ("LpRounding",)),
    "heft": QueuePolicy("By its longest path to the end, each job takes the gap in which it ends first.", ("HEFT",)),
    "cpop": QueuePolicy("A workflow's critical path runs on the node that is fastest for it.", ("CPOP",)),
    "peft": QueuePolicy("Each job takes the gap from which its workflow could end first.", ("PEFT",)),
}
"""They take any estimates. If none are set, they get the time limits, or the true run times if no job has one."""
_BY_PRICE = {"signal": PRICE}
QUEUE_POLICIES = {
    **SURVEYED_QUEUE_POLICIES,
    **ESTIMATING_POLICIES,
    "edf": QueuePolicy("The earliest deadline first.", ("EarliestDeadlineFirst",)),
    "first-fit-table": QueuePolicy(
        "Each pod takes the first node of the node table that fits.",
        ("FirstFit",),
        args={"FirstFit": {"order": "table"}},
    ),
    "price-delay": QueuePolicy(
        "Each job is held until electricity is cheapest.", ("CarbonDelay",), args={"CarbonDelay": _BY_PRICE}
    ),
    "cheapest-electricity": QueuePolicy(
        "Each pod takes the node with the cheapest electricity.", ("CleanestNode",), args={"CleanestNode": _BY_PRICE}
    ),
}
"""All short names. Nearly all are those of queue policies."""


def standard_name(name: str) -> str:
    """Resolve another spelling or an abbreviation: ``best_fit`` is BestFit, and ``SRPT`` is srtf."""
    known = (DEFAULT, *QUEUE_POLICIES, *SCORING_STRATEGIES, *registry.registered(), DIKTYO)
    if name in known:
        return name
    return meant_name(name, known) or name


def plugins_of(name: str, base: Path | None = None, where: str | None = None) -> list[str]:
    """Return the plugins that a name stands for. It may have any spelling."""
    name = standard_name(name)
    if name in QUEUE_POLICIES:
        return list(QUEUE_POLICIES[name].plugins)
    if _is_diktyo(name):
        return list(_DIKTYO_PLUGINS)
    if name.endswith(".py"):
        return [registry.sole_plugin(name, base, where)]
    return [name]


def _is_diktyo(name: str) -> bool:
    """Return whether a name means Diktyo's profile. An installed plugin of that name takes precedence."""
    return name == DIKTYO and name not in registry.registered()


def names_time_limits(names: Iterable[str]) -> bool:
    """Return whether a name, such as ``backfill``, asks for the jobs' time limits as estimates."""
    return any(QUEUE_POLICIES[name].estimates == "requested" for name in names if name in QUEUE_POLICIES)


def names_oracle(names: Iterable[str]) -> bool:
    """Return whether a name asks for the true run times as estimates."""
    return any(QUEUE_POLICIES[name].estimates == "run-time" for name in names if name in QUEUE_POLICIES)


def absolute_reference(name: str, folder: Path | None = None) -> str:
    """Make the path in ``file.py`` or ``file.py:Class`` absolute."""
    file, suffix, rest = name.rpartition(".py")
    if not suffix or rest[:1] not in ("", ":"):
        return name
    return f"{Path(folder or '', file + suffix).resolve()}{rest}"


def is_profile_file(path: Path) -> bool:
    """Return whether a policy given as text is meant as a file, which need not exist."""
    if path.suffix in (".yaml", ".yml", ".json", *TABLE_SUFFIXES):
        return True
    return path.suffix != ".py" and os.path.isfile(path)


def _is_in_file(name: str, base: Path) -> bool:
    """Return whether a name is ``FILE`` or ``FILE:Class`` for a file that exists."""
    if name.endswith(".py"):
        return os.path.isfile(base / name)
    file, _, class_name = name.rpartition(":")
    return "+" not in class_name and os.path.isfile(base / file)


def split_names(text: str, base: Path = Path(), where: str | None = None) -> list[str]:
    """Split ``A+B``, unless the plus sign is part of the path of a plugin's file. No part may be empty."""
    parts = text.split("+")
    names = []
    while parts:
        lengths = (length for length in range(len(parts), 1, -1) if _is_in_file("+".join(parts[:length]), base))
        length = next(lengths, 1)
        names.append("+".join(parts[:length]))
        del parts[:length]
    given = [name.strip() for name in names if name.strip()]
    if not given:
        hint = f"name one, such as {DEFAULT} or fcfs+best-fit; `ksched plugins list` shows what is installed"
        raise InputError(f"the policy {text!r} has no name", where=where, hint=hint)
    if len(given) < len(names):
        hint = f"write {'+'.join(given)}, or add the missing name, as in fcfs+best-fit"
        raise InputError(
            f"the policy {text!r} has an empty part: '+' needs a name on each side", where=where, hint=hint
        )
    return names


def fragment_of_names(names: Sequence[str], base: Path | None = None, where: str | None = None) -> dict[str, Any]:
    """Return the fragment that enables plugins at all their extension points, with the companions that they declare.

    If any of them scores, they replace the default scores, unless ``default`` is among the names.
    """
    return _expand_names(names, base, where)[0]


def companions_of(names: Sequence[str], base: Path | None = None, where: str | None = None) -> list[Addition]:
    """List the plugins that :func:`fragment_of_names` adds."""
    return _expand_names(names, base, where)[1]


def _expand_names(names: Sequence[str], base: Path | None, where: str | None) -> tuple[dict[str, Any], list[Addition]]:
    names = [standard_name(name) for name in names]
    queued = (QUEUE_POLICIES[name] for name in names if name in QUEUE_POLICIES)
    args = {plugin: dict(values) for policy in queued for plugin, values in policy.args.items()}
    plugins = [plugin for name in names if name != DEFAULT for plugin in plugins_of(name, base, where)]
    records = {
        name: registry.find(name, base=base, where=where, other_names=(DEFAULT, DIKTYO, *QUEUE_POLICIES)).record
        for name in plugins
        if name not in SCORING_STRATEGIES
    }
    score = {}
    if DEFAULT not in names:
        score = {name: 1 for name, record in records.items() if record.implements("score")}
    if any(map(_is_diktyo, names)):
        score |= _DIKTYO_WEIGHTS
        if DEFAULT in names:
            score[FIT] = 1

    additions = []
    has_strategy = any(name in SCORING_STRATEGIES for name in plugins)
    if len(score) == 1 and not has_strategy:
        (name,) = score
        if tie_breaker := records[name].tie_breaker_plugin:
            score = {name: DECIDING_WEIGHT, tie_breaker: 1}
            additions.append(Addition(tie_breaker, f"breaks the ties of {name}, which random choices would weaken"))

    own = {record.name for record in records.values()}
    needed = {other: record.name for record in records.values() for other in record.needs_plugins if other not in own}
    additions += [Addition(other, f"{name} needs it") for other, name in needed.items()]
    fragment = {"plugins": plugins, "score": score, "filter": list(needed), "args": args, "oracle": names_oracle(names)}
    return {key: value for key, value in fragment.items() if value}, additions


def names_in_profile(text: str | None, folder: Path, where: str) -> list[str]:
    """Return the standard names that a fragment's ``profile`` holds; none if it is absent or a file."""
    if text is None or is_profile_file(folder / text):
        return []
    is_missing_file = "/" in text and ":" not in text and ".py" not in text
    if is_missing_file:
        return []
    return [standard_name(name) for name in split_names(text, folder, where)]


def expand_profile_name(keys: Mapping[str, Any], folder: Path, where: str) -> dict[str, Any]:
    """Replace a fragment's ``profile`` by the short form, if it holds names instead of a file.

    A bare policy in an experiment file arrives as ``profile``, and other axes may have added keys to it.
    """
    text = keys.get("profile")
    names = names_in_profile(text, folder, where)
    if not names:
        return dict(keys)
    expanded = {key: value for key, value in keys.items() if key != "profile"}
    fragment = fragment_of_names(names, folder, where)
    if fragment.pop("oracle", False):
        expanded.setdefault("oracle", True)
    for key, value in fragment.items():
        other = expanded.get(key) or type(value)()
        if type(other) is not type(value):
            hint = "write the other plugins as a list"
            raise InputError(f"{text} cannot be combined with upstream's form of 'plugins'", where=where, hint=hint)
        if key == "args":
            other = other | {plugin: values | other.get(plugin, {}) for plugin, values in value.items()}
        expanded[key] = value | other if isinstance(value, dict) else list(dict.fromkeys([*value, *other]))
    return expanded


def expand_strategy(keys: Mapping[str, Any], kubernetes: str | None, where: str) -> dict[str, Any]:
    """Replace a scoring strategy under ``plugins`` or ``score`` by the arguments of NodeResourcesFit.

    The name stands for all default scores, in which NodeResourcesFit has that strategy and the name's weight.
    """
    expanded = dict(keys)
    listed = keys["plugins"] if isinstance(keys.get("plugins"), list) else []
    score: dict[str, int] = keys.get("score") or {}
    named = {name: score.get(name, 1) for name in (*listed, *score) if name in SCORING_STRATEGIES}
    if not named:
        return expanded
    name, *others = [name for name, weight in named.items() if weight] or [next(iter(named))]
    args = dict(keys.get("args") or {})
    fit = dict(args.get(FIT, {}))
    # A value of another type is left for the plugin's model to reject.
    if isinstance(written := fit.get("scoringStrategy", fit.pop("scoring_strategy", None)) or {}, dict):
        fit["scoringStrategy"] = {"type": name, **written, **args.pop(name, {})}
        others += [fit["scoringStrategy"]["type"]]
    if other := next((other for other in others if other != name), None):
        raise InputError(f"{FIT} has one scoring strategy, not {name} and {other}", where=where, hint="keep one")
    expanded["args"] = args | {FIT: fit}
    if listed:
        expanded["plugins"] = [plugin for plugin in listed if plugin not in named] or None
    if name in score or (keys.get("score") is not None and FIT not in score):
        defaults = default_configuration(kubernetes).profiles[0].listed["score"]
        weights = {e.plugin.name: e.weight for e in defaults if e.plugin.name not in (keys.get("disable") or ())}
        score = weights | {FIT: named[name]} | score
    if keys.get("score") is not None:
        expanded["score"] = {plugin: weight for plugin, weight in score.items() if plugin not in named}
    return expanded
