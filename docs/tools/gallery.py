"""The page of plugins: every built-in one, from its docstring (:mod:`ksched.framework.configure.about`)."""

from __future__ import annotations

import json
import re
from collections import defaultdict
from collections.abc import Mapping
from typing import Any

from markup import markdown_table, plain_docstring
from model_keys import key_tables, section_links
from pydantic import BaseModel
from scipy.stats import spearmanr

from ksched.benchmark.suite import Suite, load_suite
from ksched.experiments.file import ExperimentKeys
from ksched.framework.configure.about import About, about
from ksched.framework.configure.registry import points_of
from ksched.runs.cluster_options import ClusterOptions

_INTRODUCTION = """# Plugins

These are the built-in plugins and their arguments, grouped by their directory in `plugins/ksched_plugins`.
A claim is that of the cited source. [Benchmark scores](#benchmark-scores) compare the policies, and
`ksched plugins list` also describes those that you have installed.

As a `policy` of an [experiment file](experiment-file.md), write `{score: {NAME: 1}}` for a plugin with the extension
point `score`, and `{plugins: [NAME]}` for any other, unless its entry gives another form."""

_TITLES = {
    "backfilling": "Backfilling with reservations",
    "batches": "Batch placement",
    "examples": "Examples to start from",
    "gpu": "GPUs",
    "groups": "Gang scheduling",
    "job_policies": "Rounds, elastic jobs, migration and delay",
    "mapping": "Nodes that differ in speed",
    "packing": "Packing",
    "right_sizing": "Setting requests",
    "usage": "Load-aware placement",
    "network": "Network-aware placement",
}
"""Headings of folders whose name does not say enough."""

THE_SCHEDULER = "kubernetes"
"""The folder of kube-scheduler's own plugins, which are not standalone policies."""
_IN_TREE = """## In-tree kube-scheduler plugins

Most of these are in the default profile; `disable: [NAME]` disables one."""
_STRATEGIES = """## Descheduler strategies

These follow kubernetes-sigs/descheduler. Enable them in the
[cluster options](cluster-options.md#autoscalingdescheduler)."""
_CAPTION = re.compile(r"\AThe arguments of (every queue policy|[A-Z]\w*((, | and )[A-Z]\w*)*)\.\n\n")
"""The docstring of a plugin's arguments, if it says only whose they are."""


def gallery(plugins: Mapping[str, type[Any]], strategies: Mapping[str, type[Any]]) -> str:
    """Render the page."""
    links = section_links(ExperimentKeys, page="experiment-file.md")
    links |= section_links(ClusterOptions, page="cluster-options.md")
    printed: dict[str, list[list[str]]] = {}
    parts = [_INTRODUCTION]
    for heading, members in _sections(plugins, strategies).items():
        parts.append(heading)
        for name, cls in members.items():
            parts += _description(name, cls)
            arguments: type[BaseModel] | None = getattr(cls, "Args", None)
            if arguments is None:
                continue
            tables = key_tables(arguments, level=4, owner=name, links=links, printed=printed)
            parts.append(_CAPTION.sub("", tables))
            if name in strategies:  # nearly all of them take the same selectors
                links = section_links(arguments, owner=name) | links
    parts += ["## Benchmark scores", *_scores_of_suite_4(), *_scores_of_suite_3(), *_scores_of_suite_2()]
    return "\n\n".join(filter(None, parts))


def _sections(
    plugins: Mapping[str, type[Any]], strategies: Mapping[str, type[Any]]
) -> dict[str, Mapping[str, type[Any]]]:
    """Return the plugins of each section, by the text that opens it."""
    folders: dict[str, dict[str, type[Any]]] = defaultdict(dict)
    for name, cls in plugins.items():
        folders[folder_of(cls)][name] = cls
    in_tree = folders.pop(THE_SCHEDULER)
    sections: dict[str, Mapping[str, type[Any]]] = {}
    for folder in sorted(folders, key=lambda folder: (folder != "examples", folder)):
        sections[f"## {_TITLES.get(folder, folder.capitalize())}"] = folders[folder]
    sections[_IN_TREE] = in_tree
    sections[_STRATEGIES] = strategies
    return sections


def _description(name: str, cls: type[Any]) -> list[str]:
    """Return the paragraphs about a plugin that precede its arguments."""
    said = about(cls)
    evidence = []
    if said.source:
        evidence.append(f"Source: {said.source}.")
    if said.claimed:
        evidence.append(f"Claim: {said.claimed.removesuffix('.')}.")
    if said.measured:
        evidence.append(f"Measured in {said.measured}.")
    enabling = [f"Extension points: {', '.join(points_of(cls))}."]
    if getattr(cls, "node_local", False):
        enabling.append("[Node-local](../glossary.md).")
    if usage(name, cls, said) != _usual_form(name, cls):
        enabling.append(f"Write `{{{said.use}}}`.")
    return [f"### {name}", said.idea, plain_docstring(said.more), " ".join(evidence), " ".join(enabling)]


def _scores_of_suite_4() -> list[str]:
    suite = load_suite(4)
    return [
        "Node scores on the main stage of [suite 4](../guides/benchmark.md#suite-4): the default profile's idle GPUs "
        "or mean JCT divided by the policy's, so higher is better.",
        _ranking(_with_ceiling(suite), {name: name for name in ["score", *suite.scored]}),
    ]


def _scores_of_suite_3() -> list[str]:
    main = load_suite(3)
    held_out = load_suite(3, "held-out")
    headings = {"score": "score", "held-out": "held-out"} | {name: name for name in main.scored} | main.tails
    later = _with_ceiling(held_out)
    rows = {name: row | {"held-out": later[name]["score"]} for name, row in _with_ceiling(main).items()}
    scores = [[rows[name][column] for name in main.shipped] for column in ("score", "held-out")]
    return [
        "Speed-up over the default profile on the main stage of [suite 3](rules/suites.md#suite-3), which "
        "explains the abbreviations; higher is better. A scenario has six workloads, so small differences can be "
        "noise. The last two columns are the speed-ups of the tails over all scenarios.",
        _ranking(rows, headings),
        f"The scores of these {len(main.shipped)} policies on the main and the held-out stage have a rank correlation "
        f"(Spearman) of {spearmanr(*scores)[0]:.2f}.",
    ]


def _scores_of_suite_2() -> list[str]:
    suite = load_suite(2).first_stage
    return [
        "The quick stage of [suite 2](rules/suites.md#suites-1-and-2) has short, generated jobs, "
        "and ranks policies differently from real traces:",
        _ranking(suite.scores(), {"score": "score"}),
    ]


def _with_ceiling(suite: Suite) -> dict[str, dict[str, float | None]]:
    return suite.scores() | {"*ceiling*": json.loads(suite.scores_file.read_bytes())["ceilings"]}


def _ranking(rows: Mapping[str, Mapping[str, float | None]], headings: Mapping[str, str]) -> str:
    lines = []
    for name in sorted(rows, key=lambda name: -(rows[name]["score"] or 0)):
        cells = {key: f"{value:.2f}" if value else "less work" for key, value in rows[name].items()}
        lines.append((name, *(cells.get(key, "") for key in headings)))
    return markdown_table(["policy", *headings.values()], lines)


def folder_of(cls: type[Any]) -> str:
    """The folder of ``ksched_plugins`` a class is in."""
    return cls.__module__.split(".")[1]


def usage(name: str, cls: type[Any], said: About) -> str:
    """How an experiment names the plugin, as keys of a policy."""
    return said.use or _usual_form(name, cls)


def _usual_form(name: str, cls: type[Any]) -> str:
    if "score" in points_of(cls):
        return f"score: {{{name}: 1}}"
    return f"plugins: [{name}]"
