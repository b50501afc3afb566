"""Read a cluster through kubectl, which knows every cloud's authentication."""

from __future__ import annotations

import re
import shutil
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from ksched.common.documents import decoded, load_documents
from ksched.errors import InputError
from ksched.objects import CronJob, DaemonSet, Deployment, Job, KubeObject, Namespace, Node, Pod, PriorityClass
from ksched.objects.apis.autoscaling import HorizontalPodAutoscaler
from ksched.objects.apis.devices import ResourceClaimTemplate
from ksched.objects.core.limits import OF_ADMISSION
from ksched.objects.kinds import DECLARED
from ksched.objects.manifests import WITHOUT_EFFECT

UNREADABLE = re.compile(r"Error from server \((?:Forbidden|NotFound)\): ")
_LOG_LINE = re.compile(r"[IWEF]\d{4} ")


def get_command(context: str | None, kubeconfig: Path | None, *, where: str, hint: str) -> list[str]:
    """Return the words of ``kubectl get``. Raise InputError with ``where`` and ``hint`` if there is no kubectl."""
    kubectl = shutil.which("kubectl")
    if kubectl is None:
        raise InputError("there is no kubectl on the PATH", where=where, hint=hint)
    flags = {"--context": context, "--kubeconfig": kubeconfig}
    return [kubectl, *(word for flag, value in flags.items() if value for word in (flag, str(value))), "get"]


def other_kinds() -> list[type[KubeObject]]:
    """List the kinds, beside nodes and pods, that plugins read and that workloads have."""
    kinds: list[type[KubeObject]] = [Namespace, PriorityClass, Deployment, DaemonSet, Job, CronJob, *OF_ADMISSION]
    kinds += [ResourceClaimTemplate, *(model for model, kind in DECLARED.items() if kind.scheduler_event is not None)]
    kinds.append(HorizontalPodAutoscaler)
    return [kind for kind in dict.fromkeys(kinds) if kind not in (Node, Pod)]


def error_lines(stderr: bytes) -> list[str]:
    """Return kubectl's messages without its log."""
    return [line for line in stderr.decode(errors="replace").splitlines() if not _LOG_LINE.match(line)]


def remedy(message: str, verbs: str = "list") -> str | None:
    """Say what to do about one of kubectl's errors."""
    if "localhost:8080" in message:
        return "kubectl found no kubeconfig: name yours with --kubeconfig FILE"
    if "Forbidden" in message:
        return f"this needs a user that may {verbs} nodes and pods of the whole cluster"
    return None


def answers(output: bytes, where: str, *, full: bool = False) -> Iterator[Any]:
    """Parse kubectl's output. Unless ``full``, environments, commands and probes are left out."""
    text = decoded(output, "answer", where)
    del output
    for document in load_documents(text, where, without=frozenset() if full else WITHOUT_EFFECT):
        yield document.data
