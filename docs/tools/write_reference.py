"""Generate docs/reference/ (commands, file keys, plugins and columns) and docs/api/ (the Python reference).

python docs/tools/write_reference.py
"""

from __future__ import annotations

import re
import tomllib
from collections.abc import Callable, Collection, Iterable
from pathlib import Path
from typing import Any

from command_line import command_line
from gallery import gallery
from markup import markdown_table, plain_docstring
from model_keys import key_tables, keys_page, section_links
from plugin_errors import plugin_errors
from public_api import earlier_names, public_api
from pydantic import BaseModel
from python_reference import api_pages

from ksched.experiments.file import ExperimentKeys
from ksched.framework.configure.about import about
from ksched.framework.configure.configuration import ConfigurationSpec
from ksched.framework.configure.registry import PLUGINS, STRATEGIES, Family, find, points_of
from ksched.play.keys import PlayKeys, StepKeys
from ksched.report.data.columns import ResultColumn
from ksched.report.data.table_schema import LISTING, RECORDED, REPORT, RUNS, TIMING, Table
from ksched.report.metrics import registry as metrics
from ksched.runs.cluster_options import ClusterOptions
from ksched.runs.policies import PolicyFragment
from ksched.runs.replay_options import ReplayOptions
from ksched.sim import delays
from ksched.traces import schema
from ksched.traces.edit import TraceEdits
from ksched.traces.generator_config import GeneratorConfig
from ksched.traces.jobs.header_words import SPELLINGS
from ksched.traces.jobs.vocabulary import JOB_COLUMNS, NODE_COLUMNS, USAGE_COLUMNS, Meaning
from ksched.traces.replicates import ReplicateOptions

FOLDER = Path(__file__).resolve().parents[1] / "reference"
API_FOLDER = FOLDER.with_name("api")
COMMAND = "python docs/tools/write_reference.py"
NOTE = f"<!-- Made from the code by {COMMAND}; edits are lost. -->"
_REPORT_KEYS = ("policy", "workload", "seed", "metric", "part")
_STATISTIC = re.compile(r"(Mean|Median|Maximum|Share above 1|[\d.]+th percentile) of (.+?)(, by (?!its).+|\.)")
"""The meaning of a metric: a statistic, the values that it summarises, and any grouping."""


def pages() -> dict[str, str]:
    """Return the text of every page by file name."""
    return {f"{name}.md": _with_note(make()) for name, make in PAGES.items()}


def python_pages() -> dict[str, str]:
    """Return the text of every page of the Python reference by file name."""
    return {name: _with_note(text) for name, text in api_pages().items()}


def _with_note(text: str) -> str:
    return f"{text.strip()}\n".replace("\n", f"\n\n{NOTE}\n", 1)


def write() -> None:
    """Write every page, and delete obsolete ones."""
    for folder, written in ((FOLDER, pages()), (API_FOLDER, python_pages())):
        folder.mkdir(exist_ok=True)
        for path in folder.glob("*.md"):
            if path.name not in written:
                path.unlink()
        for name, text in written.items():
            (folder / name).write_text(text, encoding="utf-8")


def experiment_file() -> str:
    from ksched.experiments import file

    return keys_page("Experiment file", plain_docstring(file.__doc__ or ""), ExperimentKeys)


def play_file() -> str:
    from ksched.play import file

    said = plain_docstring(file.__doc__ or "")
    _, step = key_tables(StepKeys).split("\n\n")[:2]  # node keys are documented above
    lines = keys_page("Scenario file", said, PlayKeys).split("\n")
    experiment_rows = key_tables(ExperimentKeys).split("\n")
    shared = [line for line in lines if line.startswith("| `") and line in experiment_rows]
    names = ", ".join(row.split("|")[1].strip() for row in shared)
    lines[lines.index(shared[0])] = f"| {names} | anything |  | as in an [experiment file](experiment-file.md) |"
    page = "\n".join(line for line in lines if line not in shared)
    return f"{page}\n## Between manifests\n\n{step}"


def policy_fragment() -> str:
    from ksched.runs.policies import fragment

    return keys_page("Policy fragment", plain_docstring(fragment.__doc__ or ""), PolicyFragment)


def replay_options() -> str:
    said = "The keys of `replay` under a trace of an [experiment file](experiment-file.md)."
    return keys_page("Replay options", said, ReplayOptions)


def trace_edits() -> str:
    said = (
        "The keys of `edit` under a trace of an [experiment file](experiment-file.md), and the options of `ksched "
        "traces edit`."
    )
    return f"{keys_page('Trace edits', said, TraceEdits)}\n## `replicates`\n\n{key_tables(ReplicateOptions)}"


def cluster_options() -> str:
    said = (
        "The keys of `cluster` in an [experiment file](experiment-file.md). A duration is a number with a unit "
        "(`ns`, `us`, `ms`, `s`, `m` or `min`, `h`, `d`, `w`), for "
        "example `5ms`, `1.5s` or `1h30m`; a delay may also be a [distribution](delays.md)."
    )
    return keys_page("Cluster options", said, ClusterOptions)


def delay_kinds() -> str:
    parts = ["# Delays", plain_docstring(delays.__doc__ or "")]
    for kind in (delays.Constant, delays.Uniform, delays.Exponential, delays.LogNormal):
        name = kind.model_fields["kind"].default
        parts += [f"## {name}", key_tables(kind)]
    return "\n\n".join(parts)


def scheduler_configuration() -> str:
    from ksched.framework.configure import configuration

    said = plain_docstring(configuration.__doc__ or "")
    return keys_page("KubeSchedulerConfiguration", said, ConfigurationSpec)


def trace_format() -> str:
    parts = [
        keys_page("Trace format", plain_docstring(schema.__doc__ or "") + "\n\n## `manifest.json`", schema.Manifest),
    ]
    for table in schema.TABLES.values():
        need = "Required." if table.required else "Optional."
        order = f" Sorted by `{table.sorted_by}`." if table.sorted_by else ""
        parts.append(f"## `{table.name}.parquet`\n\n{table.doc} {need}{order}")
        columns = table.columns
        if table is schema.PRICES:
            parts.append("It has the columns of `nodes.parquet`, with these changes and additions:")
            columns = tuple(c for c in columns if c not in schema.NODES.columns)
        rows = [
            (f"`{c.name}`", _arrow_type(c), c.unit or "", "yes" if c.nullable else "no", _meaning(c)) for c in columns
        ]
        parts.append(markdown_table(["column", "type", "unit", "may be null", "meaning"], rows))
    return "\n\n".join(parts)


def _arrow_type(column: schema.Column) -> str:
    if column.type == schema.DICTIONARY:
        return "`dictionary<string>`"
    return f"`{column.type}`"


def job_tables() -> str:
    """Document the importable columns and their aliases."""
    return f"""# Job and node tables

`ksched traces import` and `ksched.traces.from_jobs` recognise these columns, in any letter case and with spaces, `-` or
`_` between words. Units can follow the name, as in `mem_gb`, or the values. Map other names with `--column cpu=NAME`,
or `--column nodes.cpu=NAME` for the node table.

## Jobs

{_known_columns(JOB_COLUMNS)}

## Usage

These are the columns of a table given with `--usage`. In both tables, usage and limits have
[many more headers](rules/table-formats.md#headers).

{_known_columns(USAGE_COLUMNS)}

## Machines

{_known_columns(NODE_COLUMNS)}

## Words

A [phrase](rules/table-formats.md#how-headers-are-matched) lists terms. A slash separates alternatives, and the terms in
parentheses may be missing. These terms stand for several words:

{_header_words()}"""


def _known_columns(meanings: Iterable[Meaning]) -> str:
    rows = []
    for meaning in meanings:
        phrases = ", ".join(
            f"*{phrase.replace('|', '/').replace('[', '(').replace(']', ')')}*" for phrase in meaning.phrases
        )
        rows.append((f"`{meaning.name}`", meaning.doc, ", ".join(f"`{alias}`" for alias in meaning.aliases), phrases))
    return markdown_table(["column", "meaning", "aliases", "phrases"], rows)


def _header_words() -> str:
    rows = [(f"*{term}*", ", ".join(words)) for term, words in SPELLINGS.items() if len(words) > 1]
    return markdown_table(["term", "words"], rows)


def _meaning(column: schema.Column) -> str:
    if column.values is None:
        return column.doc
    return f"{column.doc} {', '.join(f'{v.value} {v.name}' for v in column.values)}."


def trace_generator() -> str:
    from ksched.traces import generator_config

    return keys_page("Trace generator", plain_docstring(generator_config.__doc__ or ""), GeneratorConfig)


def result_tables() -> str:
    keys = [column for column in REPORT["pairs"].columns if column.name in _REPORT_KEYS]
    parts = [
        "# Result tables",
        "A result directory holds Parquet tables. Times are virtual and begin at 0, unless their unit says "
        "otherwise; `us` is microseconds. "
        "[This guide](../guides/results.md) shows how to read them.",
        "## Tables of a run",
        "`DIR/runs/<run_id>/<table>.parquet`, and of all runs together `DIR/tables/<table>/`.",
        *(_columns(table) for table in RECORDED.values()),
        "## All runs",
        "`DIR/tables/runs.parquet`",
        *(_columns(table) for table in (RUNS, LISTING, TIMING)),
        "## Tables of a report",
        "`DIR/report/tables/<table>.parquet` and `.csv`. Many of these tables share some *key columns*:",
        _column_table(keys),
        *(_columns(table, prefix="report: ", keys=keys) for table in REPORT.values()),
    ]
    return "\n\n".join(parts)


def _columns(table: Table, prefix: str = "", keys: Collection[ResultColumn] = ()) -> str:
    text = f"### {prefix}`{table.name}`\n\n{table.row}"
    shared = [f"`{column.name}`" for column in table.columns if column in keys]
    if shared:
        text += f" [Key columns](#tables-of-a-report): {', '.join(shared)}."
    own = [column for column in table.columns if column not in keys]
    return f"{text}\n\n{_column_table(own)}"


def _column_table(columns: Iterable[ResultColumn]) -> str:
    # The page's introduction says that times are virtual.
    rows = [(f"`{c.name}`", c.type, c.unit.removesuffix(" of virtual time"), c.meaning) for c in columns]
    return markdown_table(["column", "type", "unit", "meaning"], rows)


def _metric_meanings() -> dict[str, str]:
    """Describe each metric. A further statistic of the same values refers to the first."""
    meanings = {}
    first_metric: dict[str, str] = {}
    for metric in metrics.all_metrics().values():
        meaning = " ".join(plain_docstring(metric.meaning).split())
        if match := _STATISTIC.fullmatch(meaning):
            statistic, values, grouping = match.groups()
            if values + grouping in first_metric:
                meaning = f"{statistic} of the values behind `{first_metric[values + grouping]}`."
            elif values in first_metric:
                meaning = f"{statistic} of the values behind `{first_metric[values]}`{grouping}"
            first_metric.setdefault(values, metric.name)
            first_metric.setdefault(values + grouping, metric.name)
        meanings[metric.name] = meaning
    return meanings


def metric_list() -> str:
    meanings = _metric_meanings()
    rows = [
        (f"`{m.name}`", m.title, m.unit, "" if m.better == "none" else m.better, meanings[m.name])
        for m in metrics.all_metrics().values()
    ]
    listed = markdown_table(["metric", "title", "unit", "better", "meaning"], rows)
    return f"# Metrics\n\n{plain_docstring(metrics.__doc__ or '')}\n\n{listed}"


def shipped_plugins(family: Family = PLUGINS) -> dict[str, type[Any]]:
    """Name -> class of every plugin in pyproject.toml; other installed packages may register more."""
    declared = tomllib.loads((FOLDER.parents[1] / "pyproject.toml").read_text(encoding="utf-8"))
    points = declared["project"]["entry-points"][family.group]
    return {name: find(points[name], family=family).cls for name in sorted(points)}


def plugin_list() -> str:
    parts = [
        "# Plugins",
        "The built-in plugins, by the names used in profiles and experiments. Those that implement deschedule or "
        "balance are descheduler strategies. The [gallery](gallery.md) compares the policies.",
    ]
    strategies = shipped_plugins(STRATEGIES)
    links = section_links(ExperimentKeys, page="experiment-file.md")
    for name, cls in (shipped_plugins() | strategies).items():
        points = ", ".join(points_of(cls))
        kept = " Node-local: its results are cached." if getattr(cls, "node_local", False) else ""
        said = about(cls)
        parts += [f"## {name}", said.idea, plain_docstring(said.more), f"Extension points: {points}.{kept}"]
        arguments: type[BaseModel] | None = getattr(cls, "Args", None)
        if arguments is None:
            continue
        tables = key_tables(arguments, level=3, owner=name, links=links)
        parts += ["Arguments:", tables.removeprefix(f"The arguments of {name}.\n\n")]
        if name in strategies:  # nearly all of them take the same selectors
            links = section_links(arguments, owner=name) | links
    return "\n\n".join(filter(None, parts))


MODELS = (
    ExperimentKeys,
    PlayKeys,
    StepKeys,
    PolicyFragment,
    ReplayOptions,
    TraceEdits,
    ClusterOptions,
    ConfigurationSpec,
    schema.Manifest,
    GeneratorConfig,
)
"""The models that validate user files."""

PAGES: dict[str, Callable[[], str]] = {
    "commands": command_line,
    "public-api": public_api,
    "earlier-names": earlier_names,
    "plugins": plugin_list,
    "gallery": lambda: gallery(shipped_plugins(), shipped_plugins(STRATEGIES)),
    "plugin-errors": plugin_errors,
    "metrics": metric_list,
    "experiment-file": experiment_file,
    "play-file": play_file,
    "policy-fragment": policy_fragment,
    "replay-options": replay_options,
    "trace-edits": trace_edits,
    "cluster-options": cluster_options,
    "delays": delay_kinds,
    "scheduler-configuration": scheduler_configuration,
    "trace-format": trace_format,
    "job-tables": job_tables,
    "trace-generator": trace_generator,
    "result-tables": result_tables,
}
"""Page name -> its generator."""

if __name__ == "__main__":
    write()
