"""``ksched snapshot``: export a cluster's scheduling state to one file, with read-only kubectl calls."""

from __future__ import annotations

import json
import os
import re
import sys
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import IO, Annotated, Any

import typer

from ksched.common.ownership import PRIVATE, OutputFile
from ksched.common.warning_record import warning_line
from ksched.errors import InputError

_ABSENT = re.compile(r"the server doesn't have a resource type \"([^\"]+)\"")
_FILE = "cluster.json"
Context = Annotated[str | None, typer.Option(metavar="NAME", help="The context of the kubeconfig.")]
Kubeconfig = Annotated[Path | None, typer.Option(metavar="FILE", help="The kubeconfig file.")]


def _annotation_keys(keys: list[str] | None) -> list[str] | None:
    from ksched.objects.validation.names import qualified_name

    for key in keys or ():
        if qualified_name(key.lower()):
            hint = "give one whole key, such as example.org/tier, and repeat the option for more"
            raise InputError(f"{key!r} is not the key of an annotation", where="--keep-annotation", hint=hint)
    return keys


KeepAnnotation = Annotated[
    list[str] | None,
    typer.Option(
        metavar="KEY", callback=_annotation_keys, help="Also keep this annotation of pods and nodes; repeatable."
    ),
]


def snapshot(
    output: Annotated[
        Path | None,
        typer.Option("-o", "--output", metavar="FILE", help="Output file; - is standard output.", show_default=_FILE),
    ] = None,
    context: Context = None,
    kubeconfig: Kubeconfig = None,
    full: Annotated[
        bool, typer.Option("--full", help="Keep every field, including those that may hold passwords.")
    ] = False,
    keep_annotation: KeepAnnotation = None,
) -> None:
    """Export a cluster's scheduling state for ksched capacity, compare and explain -f.

    Only reads, through kubectl, and writes only the fields that ksched reads. Secrets and ConfigMaps are never fetched.
    """
    from ksched.live.kubectl import find_kubectl, other_kinds
    from ksched.objects.kinds import KINDS
    from ksched.traces.kubernetes.chosen_annotations import keeping_annotations
    from ksched.traces.kubernetes.queueing_kinds import CONFIGURATION

    if full and keep_annotation:
        hint = "give --keep-annotation to ksched traces import, or leave out --full"
        raise InputError("--full already keeps every annotation", where="--keep-annotation", hint=hint)
    hint = "install it, or run `kubectl get ... -A -o json` where it is: ksched explain -f reads that"
    command = find_kubectl(context, kubeconfig, where="ksched snapshot", hint=hint).get
    counts: Counter[str] = Counter()
    with _destination(output, kubeconfig) as file, keeping_annotations(keep_annotation or ()):
        file.write('{"apiVersion": "v1", "kind": "List", "items": [')
        separator = "\n"
        for item in _with_marks(_all_items(command, full=full), command):
            file.write(separator)
            json.dump(item, file, separators=(",", ":"))
            separator = ",\n"
            if "items" not in item:
                counts[item["kind"]] += 1
        file.write("\n]}\n")
    plurals = {model.KIND: model.PLURAL for model in (*KINDS.values(), *other_kinds())}
    plurals |= {kind.kind: kind.plural for kind in CONFIGURATION}
    found = ", ".join(f"{count} {plurals[kind]}" for kind, count in counts.items())
    typer.echo(f"{output or _FILE}: {found or 'nothing'}", err=str(output) == "-")


@contextmanager
def _destination(output: Path | None, kubeconfig: Path | None) -> Iterator[IO[str]]:
    """Open the output. A file appears only if the block succeeds, and only its owner may read it."""
    if str(output) == "-":
        yield sys.stdout
        return
    listed = os.environ.get("KUBECONFIG", "").split(os.pathsep)
    kubeconfigs = [kubeconfig or "", *listed, os.path.expanduser("~/.kube/config")]
    dump = OutputFile(output, Path(_FILE), kubeconfigs)
    with dump.replacing(PRIVATE) as temporary, temporary.open("w", encoding="utf-8") as file:
        yield file


def _with_marks(items: Iterator[dict[str, Any]], command: list[str]) -> Iterator[dict[str, Any]]:
    """Append a mark where a reader would otherwise take the export for a partial one."""
    from ksched.live import kubectl
    from ksched.objects import Pod, PodDisruptionBudget
    from ksched.traces.kubernetes.dump_files import completeness_mark

    namespaces = set()
    has_budgets = False
    for item in items:
        if item["kind"] == "Pod":
            namespaces.add(item["metadata"].get("namespace"))
        has_budgets |= item["kind"] == "PodDisruptionBudget"
        yield item
    if len(namespaces) == 1:
        yield completeness_mark(Pod)
    if not has_budgets:
        # They may have been forbidden, along with other kinds in one call.
        listed = kubectl.run([*command, "poddisruptionbudgets.policy", "--all-namespaces", "-o", "name"])
        if not listed.returncode and b"poddisruptionbudget" not in listed.stdout:
            yield completeness_mark(PodDisruptionBudget)


def _all_items(command: list[str], *, full: bool) -> Iterator[dict[str, Any]]:
    from ksched.traces.kubernetes.queueing_kinds import KUEUE_CONFIGURATION, NODE_POOL

    for resources in (["nodes"], ["pods"], _others(built_in=True), _others(built_in=False)):
        yield from _items(command, resources, full=full)
    yield from _items(command, [f"{NODE_POOL.plural}.{NODE_POOL.group}"], full=full)
    kueue = {kind.kind: f"{kind.plural}.{kind.group}" for kind in KUEUE_CONFIGURATION}
    # Each missing kind costs a call, and most clusters have no Kueue.
    if queues := list(_items(command, [kueue.pop("ClusterQueue")], full=full)):
        yield from queues
        yield from _items(command, list(kueue.values()), full=full)


def _others(*, built_in: bool) -> list[str]:
    """List the resources that plugins read and the workload resources, such as ``deployments.apps``.

    Custom resources are fetched apart, because kubectl names a missing resource without its group.
    """
    from ksched.live.kubectl import other_kinds
    from ksched.objects.kinds import DECLARED

    kinds = [kind for kind in other_kinds() if (kind not in DECLARED or DECLARED[kind].is_built_in) == built_in]
    names = ((kind.PLURAL, kind.API_VERSION.rpartition("/")[0]) for kind in kinds)
    return list(dict.fromkeys(f"{plural}.{group}" if group else plural for plural, group in names))


def _items(command: list[str], resources: list[str], *, full: bool) -> Iterator[dict[str, Any]]:
    """Fetch resources with one kubectl call. Only nodes and pods must exist and be readable."""
    from ksched.live import kubectl
    from ksched.traces.kubernetes.allowed_fields import allowed
    from ksched.traces.kubernetes.request_uses import summarize_programs

    where = f"kubectl get {resources[0]}{',...' if resources[1:] else ''}"
    asked = [*command, ",".join(resources), "--all-namespaces", "-o", "json"]
    done = kubectl.run(asked)
    error_lines = kubectl.error_lines(done.stderr)
    if done.returncode and resources[0] not in ("nodes", "pods"):
        absent = _ABSENT.search("\n".join(error_lines))
        served = [name for name in resources if absent is None or name.partition(".")[0] != absent[1]]
        if len(served) < len(resources):
            yield from _items(command, served, full=full) if served else ()
            return
        refusals = list(filter(kubectl.UNREADABLE.match, error_lines))
        for line in refusals:
            typer.echo(warning_line(f"left out: {line}"), err=True)
        error_lines = [line for line in error_lines if line not in refusals]
        if refusals and not error_lines and not done.stdout:  # every resource was refused
            return
    if done.returncode and (error_lines or not done.stdout):
        message = "\n".join(error_lines) or f"ended with exit code {done.returncode}"
        raise InputError(message, where=where, hint=kubectl.remedy(message))
    # The environments of workloads are needed for their summary.
    documents = kubectl.answers(done.stdout, where, full=full or resources != ["pods"])
    del done
    for document in documents:
        for item in document.get("items") or ():
            if full:
                yield item
            else:
                summarize_programs(item, item["kind"])
                yield allowed(item)
