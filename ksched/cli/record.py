"""``ksched record``: a cluster's history in one file. kubectl lists and watches it, read only."""

from __future__ import annotations

import math
import signal
from contextlib import suppress
from pathlib import Path
from typing import Annotated

import typer

from ksched.cli.snapshot import Context, KeepAnnotation, Kubeconfig
from ksched.common.shell import quoted
from ksched.errors import InputError


def record(
    output: Annotated[
        Path, typer.Option("-o", "--output", metavar="FILE", help="Output file. An existing recording is continued.")
    ] = Path("recording.jsonl"),
    duration: Annotated[
        str | None, typer.Option(metavar="TIME", help="How long to record, such as 12h or 7d; default: until Ctrl-C.")
    ] = None,
    context: Context = None,
    kubeconfig: Kubeconfig = None,
    keep_annotation: KeepAnnotation = None,
) -> None:
    """Record a cluster's jobs, pods, nodes and queues over time, for ksched traces convert recording.

    Only reads, through kubectl, and needs the verbs get, list and watch. Secrets and ConfigMaps are never fetched.
    """
    from ksched.common import nouns
    from ksched.common.times import parse_duration
    from ksched.live.kubectl import find_kubectl
    from ksched.live.recorder import Recorder
    from ksched.units import SECOND

    try:
        duration_s = math.inf if duration is None else parse_duration(duration) / SECOND
    except ValueError as error:
        raise InputError(str(error), where="--duration") from None
    if str(output) == "-":
        raise InputError("a recording needs a file, to be continued after an interruption", where="--output")
    kubectl = find_kubectl(context, kubeconfig, where="ksched record", hint="install it, or record where it is")
    recorder = Recorder(kubectl, output, lambda message: typer.echo(message, err=True), keep_annotation or ())
    verb = "recording to" if recorder.file.interrupted is None else "continuing"
    previous = signal.signal(signal.SIGTERM, signal.default_int_handler)
    try:
        with suppress(KeyboardInterrupt):
            typer.echo(f"{verb} {output}{f' for {duration}' if duration else ''}; Ctrl-C stops", err=True)
            recorder.run(duration_s)
    finally:
        signal.signal(signal.SIGTERM, previous)
    counts = recorder.file.counts
    others = counts.total() - counts["Pod"] - counts["Node"]
    changes = nouns.count(counts["Pod"], "change", ",")
    typer.echo(f"{output}: added {changes} of pods, {counts['Node']:,} of nodes and {others:,} of other objects")
    typer.echo(f"next: ksched traces convert recording --data {quoted(output)} -o history")
