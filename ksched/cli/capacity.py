"""``ksched capacity``: the fewest nodes, or the highest load, that meet a target."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any

import typer

from ksched.cli.options import DataFolder
from ksched.cli.prices import Prices, parse_prices
from ksched.cli.run import Jobs, exiting_on_interrupt
from ksched.cli.table_options import TableOptions, with_cluster_flags
from ksched.common.ownership import OwnFiles, starts_with
from ksched.errors import InputError, short_path

if TYPE_CHECKING:
    from ksched.sizing import PoolCapacity

_SCRIPT = "drain.sh"


@with_cluster_flags
def capacity(
    trace: Annotated[
        list[str],
        typer.Argument(
            metavar="TRACE...",
            help="A trace, a job table, an experiment file, or a cluster dump: files, folders or - for a pipe.",
        ),
    ],
    target: Annotated[
        list[str] | None,
        typer.Option(
            metavar="METRIC<=VALUE",
            help='Such as "job_wait_p95<=10m"; repeat to require several.',
            show_default="for a cluster dump, every replica has a node",
        ),
    ] = None,
    policy: Annotated[
        list[str] | None,
        typer.Option(
            metavar="PLUGIN+...",
            help="MostAllocated, a name such as best-fit, plugins, a profile file or default; repeatable.",
            show_default="default",
        ),
    ] = None,
    vary: Annotated[
        str, typer.Option(metavar="nodes|load", help="Find the fewest nodes or the highest load.")
    ] = "nodes",
    kind: Annotated[
        str | None,
        typer.Option(help="Vary only these nodes: a name, pool, GPU model, partition or filter ('gpus > 0')."),
    ] = None,
    nodes: Annotated[
        str | None, typer.Option(metavar="50|LIST", help="A node table; for a trace, also a count or a share.")
    ] = None,
    around: Annotated[int, typer.Option(min=0, help="Steps to check on each side of the result.")] = 3,
    output: Annotated[
        Path | None, typer.Option("-o", "--output", help="Folder for results.", show_default="results/capacity/<name>")
    ] = None,
    data: DataFolder = None,
    jobs: Jobs = None,
    drain: Annotated[
        bool, typer.Option("--drain", help="For a dump: move only the pods of removed nodes, within their budgets.")
    ] = False,
    survive: Annotated[
        str | None,
        typer.Option(metavar="node|zone", help="For a dump: keep capacity for the loss of any one node or zone."),
    ] = None,
    keep: Annotated[
        list[str] | None, typer.Option(metavar="NAME", help="For a dump: a node or pool that must stay; repeatable.")
    ] = None,
    release: Annotated[
        list[str] | None,
        typer.Option(
            metavar="NAME",
            help="For a dump: a node or pool that may go despite a reason to stay, or a rule such as scratch-data; "
            "repeatable.",
        ),
    ] = None,
    no_budgets: Annotated[
        bool, typer.Option("--no-budgets", help="With --drain: the dump lacks no disruption budget, as there are none.")
    ] = False,
    whole_cluster: Annotated[
        bool, typer.Option("--whole-cluster", help="The dump is the whole cluster, although it looks like a part.")
    ] = False,
    price: Prices = None,
    *,
    reading: TableOptions,
) -> None:
    """Find the fewest nodes, or the highest load, at which each policy meets a target.

    For a dump of a Kubernetes cluster, find the size that each node pool needs.
    """
    from ksched import sizing
    from ksched.experiments.file import FILE
    from ksched.report.export.load_curves import to_csv
    from ksched.traces.formats.kubectl import dump_name
    from ksched.traces.known_files import dump_paths

    path = Path(trace[0])
    dump = dump_paths(trace)
    is_experiment = not dump and (path.suffix in (".yaml", ".yml") or (path / FILE).is_file())
    if is_experiment and policy:
        raise InputError("an experiment file names its own policies", where="--policy")
    workload = dump or trace[0]
    inputs = (workload,) if is_experiment else ({name: name for name in policy or ["default"]}, workload)
    keys: dict[str, Any] = dict(reading)
    if price:
        keys["prices"] = parse_prices(price)
    folder = output or Path("results", "capacity", re.sub(r"[^\w.-]+", "-", dump_name(dump or [path])))
    with exiting_on_interrupt():
        found = sizing.capacity(
            *inputs,
            target=target or None,
            vary=vary,
            kind=kind,
            around=around,
            nodes=nodes,
            output=folder,
            data=data,
            jobs=jobs,
            drain=drain,
            survive=survive,
            keep=keep or (),
            release=release or (),
            no_budgets=no_budgets,
            whole_cluster=whole_cluster,
            **keys,
        )
    typer.echo(found)
    if isinstance(found, sizing.PoolCapacity):
        _write_plan(found, folder)
        return
    written = _write_files(folder, {"capacity.csv": to_csv(found.curve), "capacity.svg": found.plot().svg()})
    typer.echo(f"\nThe curve: {written['capacity.svg']} and {written['capacity.csv']}")


def _write_plan(plan: PoolCapacity, folder: Path) -> None:
    from ksched.report.export.load_curves import to_csv
    from ksched.sizing.pools.drain_script import drain_script

    tables = {"pools": plan.pools, "nodes": plan.node_actions, "pods": plan.placements, "pending": plan.pending}
    files = {f"{name}.csv": to_csv(table) for name, table in (tables | {"capacity": plan.curve}).items()}
    policy, answer = next(iter(plan.answers.items()))
    if answer.drain_steps and plan.has_script:
        files[_SCRIPT] = drain_script(answer.drain_steps, len(answer.added), answer.first_moves, answer.assumptions)
    written = _write_files(folder, files)
    typer.echo(f"\nThe nodes to remove or add, and each pod's node: {written['nodes.csv']} and {written['pods.csv']}")
    if _SCRIPT in files:
        typer.echo(f"The commands that drain them under {policy}, in order: {written[_SCRIPT]}")


def _write_files(folder: Path, files: Mapping[str, str]) -> dict[str, str]:
    """Replace the files of the last result, whose script must not be run. Return their paths for messages."""
    own = OwnFiles(folder, "capacity", _unlisted_files)
    own.replace({name: text.encode() for name, text in files.items()})
    return {name: short_path(folder / name) for name in files}


def _unlisted_files(folder: Path) -> Iterator[Path]:
    if not any(starts_with(folder / "capacity.csv", b"policy,%s,metric," % axis) for axis in (b"nodes", b"load")):
        return
    yield folder / "capacity.svg"
    for name in ("capacity", "pools", "nodes", "pods", "pending"):
        if starts_with(folder / f"{name}.csv", b"policy,"):
            yield folder / f"{name}.csv"
    if starts_with(folder / _SCRIPT, b"#!/bin/sh\n# Read this before you run it."):
        yield folder / _SCRIPT
