"""``ksched snapshot``: export a cluster's scheduling state to one file, with read-only kubectl calls."""

from __future__ import annotations

import json
import re
import shutil
import subprocess
import sys
from collections import Counter
from collections.abc import Iterator
from contextlib import nullcontext
from pathlib import Path
from typing import Annotated, Any

import typer

from ksched.errors import InputError

_ABSENT = re.compile(r"the server doesn't have a resource type \"([^\"]+)\"")
_UNREADABLE = re.compile(r"Error from server \((?:Forbidden|NotFound)\): ")
_LOG_LINE = re.compile(r"[IWEF]\d{4} ")
_MEANINGFUL = ("kubernetes.io", "k8s.io", "ksched.dev", "alibabacloud.com")
"""Domains of annotations that a scheduler reads."""


def snapshot(
    output: Annotated[
        Path, typer.Option("-o", "--output", metavar="FILE", help="Output file; - is standard output.")
    ] = Path("cluster.json"),
    context: Annotated[str | None, typer.Option(metavar="NAME", help="The context of the kubeconfig.")] = None,
    kubeconfig: Annotated[Path | None, typer.Option(metavar="FILE", help="The kubeconfig file.")] = None,
    full: Annotated[
        bool, typer.Option("--full", help="Keep environments, commands, probes and all annotations of the pods.")
    ] = False,
) -> None:
    """Export a cluster's scheduling state for ksched explain -f.

    Uses only kubectl get. Secrets and ConfigMaps are never fetched.
    """
    from ksched.objects.core.limits import OF_ADMISSION
    from ksched.objects.kinds import KINDS
    from ksched.objects.manifests import written_whole

    kubectl = shutil.which("kubectl")
    if kubectl is None:
        raise InputError(
            "there is no kubectl on the PATH",
            where="ksched snapshot",
            hint="install it, or run `kubectl get ... -A -o json` where it is: ksched explain -f reads that",
        )
    flags = {"--context": context, "--kubeconfig": kubeconfig}
    command = [kubectl, *(word for flag, value in flags.items() if value for word in (flag, str(value))), "get"]
    counts: Counter[str] = Counter()
    with nullcontext(sys.stdout) if str(output) == "-" else written_whole(output) as file:
        file.write('{"apiVersion": "v1", "kind": "List", "items": [')
        for resources in (["nodes"], ["pods"], _others(built_in=True), _others(built_in=False)):
            for item in _items(command, resources, full=full):
                file.write(",\n" if counts else "\n")
                json.dump(item, file, separators=(",", ":"))
                counts[item["kind"]] += 1
        file.write("\n]}\n")
    plurals = {model.KIND: model.PLURAL for model in (*KINDS.values(), *OF_ADMISSION)}
    found = ", ".join(f"{count} {plurals[kind]}" for kind, count in counts.items())
    typer.echo(f"{output}: {found or 'nothing'}", err=str(output) == "-")


def _others(*, built_in: bool) -> list[str]:
    """List the resources that plugins read and the workload resources, such as ``deployments.apps``.

    Custom resources are fetched apart, because kubectl names a missing resource without its group.
    """
    from ksched.objects import CronJob, DaemonSet, Deployment, Job, KubeObject, Namespace, Node, Pod, PriorityClass
    from ksched.objects.apis.devices import ResourceClaimTemplate
    from ksched.objects.core.limits import OF_ADMISSION
    from ksched.objects.kinds import DECLARED

    kinds: list[type[KubeObject]] = [Namespace, PriorityClass, Deployment, DaemonSet, Job, CronJob, *OF_ADMISSION]
    kinds += [ResourceClaimTemplate, *(model for model, kind in DECLARED.items() if kind.scheduler_event is not None)]
    kinds = [kind for kind in kinds if (kind not in DECLARED or DECLARED[kind].is_built_in) == built_in]
    names = ((kind.PLURAL, kind.API_VERSION.rpartition("/")[0]) for kind in kinds if kind not in (Node, Pod))
    return list(dict.fromkeys(f"{plural}.{group}" if group else plural for plural, group in names))


def _items(command: list[str], resources: list[str], *, full: bool) -> Iterator[dict[str, Any]]:
    """Fetch resources with one kubectl call. Only nodes and pods must exist and be readable."""
    from ksched.documents import decoded, load_documents
    from ksched.objects.manifests import WITHOUT_EFFECT

    where = f"kubectl get {resources[0]}{',...' if resources[1:] else ''}"
    asked = [*command, ",".join(resources), "--all-namespaces", "-o", "json"]
    try:
        # Output is captured, so the user would not see a password prompt.
        done = subprocess.run(asked, stdin=subprocess.DEVNULL, capture_output=True, check=False)
    except OSError as error:
        raise InputError(f"{command[0]} cannot be run: {error.strerror}", where=where) from None
    error_lines = [line for line in done.stderr.decode(errors="replace").splitlines() if not _LOG_LINE.match(line)]
    if done.returncode and resources[0] not in ("nodes", "pods"):
        absent = _ABSENT.search("\n".join(error_lines))
        served = [name for name in resources if absent is None or name.partition(".")[0] != absent[1]]
        if len(served) < len(resources):
            yield from _items(command, served, full=full) if served else ()
            return
        for line in filter(_UNREADABLE.match, error_lines):
            typer.echo(f"warning: left out: {line}", err=True)
        error_lines = [line for line in error_lines if not _UNREADABLE.match(line)]
    if done.returncode and (error_lines or not done.stdout):
        message = "\n".join(error_lines) or f"ended with exit code {done.returncode}"
        raise InputError(message, where=where, hint=_remedy(message))
    text = decoded(done.stdout, "answer", where)
    del done
    for document in load_documents(text, where, without=frozenset() if full else WITHOUT_EFFECT):
        for item in document.data.get("items") or ():
            yield item if full else _reduced(item)


def _remedy(message: str) -> str | None:
    if "localhost:8080" in message:
        return "kubectl found no kubeconfig: name yours with --kubeconfig FILE"
    if "Forbidden" in message:
        return "this needs a user that may list nodes and pods of the whole cluster"
    return None


def _reduced(item: dict[str, Any]) -> dict[str, Any]:
    """Drop annotations that no scheduler reads, since they may hold sensitive data."""
    annotations = item.get("metadata", {}).get("annotations")
    if annotations:
        item["metadata"]["annotations"] = {key: value for key, value in annotations.items() if _is_read(key)}
    return item


def _is_read(annotation: str) -> bool:
    domain = annotation.partition("/")[0]
    return domain != "kubectl.kubernetes.io" and domain.endswith(_MEANINGFUL)
