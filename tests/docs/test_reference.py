"""The reference is whole: every key, column, command and public name has its place, and nothing else has."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path
from typing import Any

import pyarrow as pa
import pyarrow.parquet as pq
import pytest
import typer
import yaml
from markup import markdown_table, plain_docstring
from model_keys import said, sections
from pydantic import BaseModel, Field
from write_reference import API_FOLDER, COMMAND, FOLDER, MODELS, pages, python_pages, shipped_plugins

import ksched
from ksched.cli.app import app
from ksched.framework import descheduling, protocols
from ksched.report import write_report
from ksched.report.analysis.risks import Harm
from ksched.report.data.table_schema import LISTING, RECORDED, REPORT, RUNS, TIMING, Table
from ksched.report.metrics.registry import all_metrics
from ksched.testing.contract.clauses import CLAUSES
from ksched.traces import schema, write_trace
from ksched.traces.generate import generate
from ksched.traces.generator_config import GeneratorConfig

ROOT = Path(__file__).resolve().parents[2]
ARGUMENTS = {name: cls.Args for name, cls in shipped_plugins().items() if getattr(cls, "Args", None)}
AXES = ["policy", "seed", "trace", "cluster", "faults", "traffic", "autoscaling"]
EXPERIMENT = """
name: columns
probes: [fragmentation]
cluster: {scheduler: {decision: 1ms}, usage: {}, run_time: {overload: true}, topology: {levels: [zone]}}
baseline: {policy: default}
axes:
  policy: {default: {}, best-fit: {score: {BestFit: 1}, plugins: [Fifo]}}
  seed: [1, 2]
trace: {path: trace, replay: {mode: timestamp, expand: pods, decisions: counted}}
faults: {schedule: [{at: 1s, for: 1m, node_crash: {share: 0.5}}]}
autoscaling: {groups: {more: {resources: {cpu: 1}, max: 1, start: 1}}, trace_nodes: true}
traffic: {calls: [{caller: batch-00-0, called: service-43-2, rate: 1}]}
"""
_IS: dict[str, Callable[[pa.DataType], bool]] = {
    "integer": pa.types.is_integer,
    "number": pa.types.is_floating,
    "string": lambda kind: pa.types.is_string(kind) or pa.types.is_dictionary(kind),
    "boolean": pa.types.is_boolean,
    "list": pa.types.is_list,
}


@pytest.fixture(scope="module")
def results(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The results of a small experiment, timed plugin by plugin, with its report."""
    folder = tmp_path_factory.mktemp("columns")
    write_trace(generate(GeneratorConfig(seed=1, pods=40, nodes=6)), folder / "trace")
    (folder / "experiment.yaml").write_text(EXPERIMENT)
    directory = folder / "results"
    ksched.run_experiment(folder / "experiment.yaml", directory, jobs=1, progress=False, profile_plugins=True)
    ksched.divergences(directory)
    write_report(directory, figures=False)
    return directory


@pytest.fixture(scope="module")
def generated() -> dict[str, str]:
    return pages()


@pytest.mark.slow
def test_the_pages_are_up_to_date(generated: dict[str, str]) -> None:
    written = {path.name: path.read_text(encoding="utf-8") for path in FOLDER.glob("*.md")}
    changed = sorted(name for name in generated.keys() | written.keys() if generated.get(name) != written.get(name))
    assert not changed, f"docs/reference/ is not what the code says. Run: {COMMAND}"


@pytest.mark.slow
def test_the_python_reference_is_up_to_date() -> None:
    written = {path.name: path.read_text(encoding="utf-8") for path in API_FOLDER.glob("*.md")}
    is_current = written == python_pages()
    assert is_current, f"docs/api/ is not what the code says. Run: {COMMAND}"


@pytest.mark.parametrize("member", ["per_taints(fn", "groups(column", "is_tentative: bool", "submit_s`"])
def test_the_contract_has_methods_inherited_properties_and_columns(member: str) -> None:
    assert f"- `{member}" in (API_FOLDER / "plugin-contract.md").read_text(encoding="utf-8")


def expanded(table: Table) -> list[str]:
    """The columns a table of the experiment has by its description."""
    return [name for column in table.names for name in (AXES if column == "<axis>" else [column])]


def nav_pages(entries: Any) -> list[str]:
    if isinstance(entries, str):
        return [entries]
    nested = entries.values() if isinstance(entries, dict) else entries
    return [page for entry in nested for page in nav_pages(entry)]


@pytest.mark.parametrize("name", RECORDED)
@pytest.mark.slow
def test_every_recorded_column_is_described_with_its_type(results: Path, name: str) -> None:
    for path in sorted(results.glob(f"runs/*/{name}.parquet")):
        written = pq.read_schema(path)
        assert written.names == RECORDED[name].names
        for column in RECORDED[name].columns:
            assert _IS[column.type](written.field(column.name).type), column


@pytest.mark.slow
def test_every_recorded_table_is_described(results: Path) -> None:
    """A generated trace has no recorded schedule and is no cluster; other tests check those tables."""
    assert {path.stem for path in results.glob("runs/*/*.parquet")} == set(RECORDED) - {
        "node_pools",
        "round_trips",
        "workflow_jobs",
        "kept_nodes",
        "requests",
        "violations",
        "refusals",
        "quotas",
        "job_queues",
        "recorded",
        "never_ran",
        "recorded_nodes",
        "recorded_groups",
        "recorded_usage",
        "recorded_traffic",
        "recorded_locality",
        "plugin_values",
        "node_replicas",
        "service_spread",
        "fastest",
        "job_columns",
        "node_columns",
        "node_power",
        "node_watts",
        "signals",
    }


@pytest.mark.slow
def test_every_column_of_the_lists_of_runs_is_described(results: Path) -> None:
    assert pq.read_schema(results / "tables" / "runs.parquet").names == expanded(RUNS)
    assert list(ksched.results(results).columns) == expanded(LISTING)
    assert list(ksched.timing(results).columns) == expanded(TIMING)


@pytest.mark.slow
def test_a_metric_returns_only_the_parts_that_it_declares(results: Path) -> None:
    known = all_metrics()
    for row in pq.read_table(results / "report" / "tables" / "per_run.parquet").to_pylist():
        declared = known[row["metric"]].parts
        assert declared is None or row["part"] in ("", *declared), row


@pytest.mark.slow
def test_every_column_of_a_report_is_described(results: Path, tmp_path: Path) -> None:
    # The run-time model of ``results`` rules out the lower bounds.
    plain = ksched.evaluate("BestFit", results.parent / "trace", primary=["nodes_in_use_mean"], jobs=1, progress=False)
    plain.report(tmp_path, figures=False)
    paths = [*(tmp_path / "tables").glob("*.parquet"), *(results / "report" / "tables").glob("*.parquet")]
    tables = {path.stem: pq.read_schema(path).names for path in paths}
    tables.setdefault("harms", ["workload", "policy", *Harm._fields])  # written only if a service is worse off
    assert tables == {name: expanded(table) for name, table in REPORT.items()}


@pytest.mark.parametrize("model", [*MODELS, *ARGUMENTS.values()], ids=lambda model: model.__name__)
def test_every_key_of_every_file_has_a_meaning(model: type[BaseModel]) -> None:
    assert [key for section in sections(model) for key in section.undocumented()] == []


def test_a_key_without_a_meaning_is_found() -> None:
    class Inner(BaseModel):
        """``told``: in the docstring."""

        told: int = 0
        silent: int = 0

    class Outer(BaseModel):
        inner: list[Inner] = []
        described: int = Field(0, description="here")

    assert [section.path for section in sections(Outer)] == ["", "inner[]"]
    assert [key for section in sections(Outer) for key in section.undocumented()] == ["inner[].silent"]


def test_a_docstring_is_split_into_what_it_says_of_keys_and_the_rest() -> None:
    class Options(BaseModel):
        """Some options.

        ``a`` and ``b``: both sides, see ``c``. ``c``: alone; or
        not. More about all.
        """

    rest, meanings = said(Options)
    assert rest == "Some options."
    assert meanings == {
        "a": "both sides, see ``c``.",
        "b": "both sides, see ``c``.",
        "c": "alone; or not. More about all.",
    }


def test_marks_of_restructured_text_become_markdown() -> None:
    text = "See :func:`~ksched.a.run` and ``x``::\n\n        y = 1\n\n    Done."
    assert plain_docstring(text) == "See `run` and `x`:\n\n    y = 1\n\nDone."


def test_bars_in_code_do_not_end_a_cell() -> None:
    assert markdown_table(["a"], [["`x|y` or <z>"]]).endswith("| <code>x&#124;y</code> or &lt;z> |")


@pytest.mark.slow
def test_every_key_stands_on_its_page(generated: dict[str, str]) -> None:
    text = "".join(generated.values())
    for model in [*MODELS, *ARGUMENTS.values()]:
        for section in sections(model):
            assert f"`{section.path}`" in text, section


@pytest.mark.slow
def test_every_command_stands_on_its_page(generated: dict[str, str]) -> None:
    page = generated["commands.md"]
    for name, command in typer.main.get_command(app).commands.items():  # type: ignore[attr-defined]
        for full in [f"{name} {inner}" for inner in getattr(command, "commands", {})] or [name]:
            assert f"## `ksched {full}`\n" in page


def test_every_extension_point_is_in_the_plugin_contract() -> None:
    page = (ROOT / "docs/api/plugin-contract.md").read_text(encoding="utf-8")
    for module in (protocols, descheduling):
        for name, value in vars(module).items():
            if isinstance(value, type) and value.__module__ == module.__name__ and not name.startswith("_"):
                assert f"### `{module.__name__}.{value.__name__}`\n" in page


@pytest.mark.slow
def test_every_plugin_metric_and_trace_column_stands_on_its_page(generated: dict[str, str]) -> None:
    for name in shipped_plugins():
        assert f"## {name}\n" in generated["plugins.md"]
    for name in all_metrics():
        assert f"`{name}`" in generated["metrics.md"]
    for table in schema.TABLES.values():
        for column in table.columns:
            assert f"| `{column.name}` |" in generated["trace-format.md"]


@pytest.mark.slow
def test_every_rule_for_plugins_has_an_entry_with_what_it_says(generated: dict[str, str]) -> None:
    page = generated["plugin-errors.md"]
    for clause in CLAUSES:
        assert f"## `{clause.__name__}`\n" in page
        assert f"\n```text\n{clause.__name__}: " in page


def test_every_page_is_in_the_navigation() -> None:
    nav = nav_pages(yaml.safe_load((ROOT / "mkdocs.yml").read_text())["nav"])
    docs = ROOT / "docs"
    written = {path.relative_to(docs).as_posix() for kind in ("md", "ipynb") for path in docs.rglob(f"*.{kind}")}
    assert set(nav) == written
    assert len(nav) == len(set(nav))
