"""The gallery: every policy that ships, from what its docstring says (:mod:`ksched.framework.configure.about`)."""

from __future__ import annotations

import ast
import inspect
import io
import json
import tokenize
from collections import defaultdict
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Any

from markup import markdown_table
from scipy.stats import spearmanr

from ksched.benchmark.suite import Suite, load_suite
from ksched.framework.configure.about import About, about
from ksched.framework.configure.registry import points_of

_INTRODUCTION = """# Policy gallery

The built-in policies, grouped by their directory in `plugins/ksched_plugins`. Each name links to what the policy
does, and to its arguments. Copy the last column into a `policy` of
an [experiment file](experiment-file.md). The directory under *measured in* has an experiment with the policy and
its results. Claims are those of the cited source. *Lines* counts lines of code.

Entries are generated from docstrings. `ksched plugins list` shows the same for your installed plugins."""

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


def gallery(plugins: Mapping[str, type[Any]], strategies: Mapping[str, type[Any]]) -> str:
    """Render the page."""
    folders: dict[str, dict[str, type[Any]]] = defaultdict(dict)
    for name, cls in plugins.items():
        folders[folder_of(cls)][name] = cls
    own = folders.pop(THE_SCHEDULER)
    parts = [_INTRODUCTION, "## Benchmark scores", *_scores_of_suite_4(), *_scores_of_suite_3(), *_scores_of_suite_2()]
    for folder in sorted(folders, key=lambda folder: (folder != "examples", folder)):
        header = ["policy", "source", "claim", "measured in", "lines", "configuration"]
        parts += [f"## {_TITLES.get(folder, folder.capitalize())}", markdown_table(header, _policies(folders[folder]))]
    parts += [
        "## In-tree kube-scheduler plugins",
        "Most of these are in the default profile; `disable: [NAME]` disables one.",
        _links(own),
        "## Descheduler strategies",
        "From kubernetes-sigs/descheduler; enable them in the [cluster options](cluster-options.md).",
        _links(strategies),
    ]
    return "\n\n".join(parts)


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
        "The quick stage of [suite 2](rules/suites.md#suites-1-and-2) has small, generated workloads, "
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


def _policies(plugins: Mapping[str, type[Any]]) -> Iterable[tuple[str, ...]]:
    for name, cls in plugins.items():
        said = about(cls)
        named = f"`{{{usage(name, cls, said)}}}`"
        yield (
            f"[**{name}**](plugins.md#{name.lower()})",
            said.source,
            said.claimed,
            said.measured,
            str(lines_of(cls)),
            named,
        )


def _links(plugins: Iterable[str]) -> str:
    return ", ".join(f"[{name}](plugins.md#{name.lower()})" for name in plugins) + "."


def usage(name: str, cls: type[Any], said: About) -> str:
    """How an experiment names the plugin, as keys of a policy."""
    return said.use or (f"score: {{{name}: 1}}" if "score" in points_of(cls) else f"plugins: [{name}]")


def lines_of(cls: type[Any]) -> int:
    """Lines of code in the plugin's file: without comments, docstrings and empty lines."""
    source = Path(inspect.getfile(cls)).read_text(encoding="utf-8")
    texts = {
        line
        for node in ast.walk(ast.parse(source))
        if isinstance(node, ast.Expr) and isinstance(node.value, ast.Constant) and isinstance(node.value.value, str)
        for line in range(node.lineno, (node.end_lineno or node.lineno) + 1)
    }
    silent = (tokenize.COMMENT, tokenize.NL, tokenize.NEWLINE, tokenize.INDENT, tokenize.DEDENT, tokenize.ENDMARKER)
    tokens = tokenize.generate_tokens(io.StringIO(source).readline)
    code = {line for token in tokens if token.type not in silent for line in range(token.start[0], token.end[0] + 1)}
    return len(code - texts)
