"""Read a cluster through kubectl, which knows every cloud's authentication."""

from __future__ import annotations

import json
import re
import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any, NamedTuple
from urllib.parse import urlsplit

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


class Kubectl(NamedTuple):
    """The words of ``kubectl get`` for one context, and the path in its server's address, such as Rancher's."""

    get: list[str]
    server_path: str = ""

    def raw_prefix(self) -> str:
        """Return what must precede the path of ``get --raw`` to reach this cluster.

        Before 1.34, kubectl drops the server's path there, and so may reach another cluster. Its version does not
        tell, since some builds dispatch to others. The address of a request in its log does, and with either
        behaviour this request stays below the server's path.
        """
        if not self.server_path:
            return ""
        log = run([*self.get, "-v=6", "--request-timeout=30s", "--raw", f"{self.server_path}/version"]).stderr
        keeps_path = f"{self.server_path}{self.server_path}/version".encode() in log
        return "" if keeps_path else self.server_path


def find_kubectl(context: str | None, kubeconfig: Path | None, *, where: str, hint: str) -> Kubectl:
    """Find kubectl and its cluster. Raise InputError with ``where`` and ``hint`` if there is no kubectl."""
    program = shutil.which("kubectl")
    if program is None:
        raise InputError("there is no kubectl on the PATH", where=where, hint=hint)

    def command(context: str | None) -> list[str]:
        flags = {"--context": context, "--kubeconfig": kubeconfig}
        return [program, *(word for flag, value in flags.items() if value for word in (flag, str(value)))]

    try:
        view = json.loads(run([*command(None), "config", "view", "-o", "json"]).stdout)
        current = context or view["current-context"]
        cluster = _entry(view, "cluster", _entry(view, "context", current)["cluster"])
        server = urlsplit(cluster["server"])
    except (ValueError, LookupError, TypeError):
        # Without a context, kubectl uses the pod's service account, or its first request says what is wrong.
        return Kubectl([*command(context), "get"])
    # Each call names the context, or `kubectl config use-context` would lead the later ones to another cluster.
    return Kubectl([*command(current), "get"], server.path.rstrip("/") if server.netloc else "")


def _entry(kubeconfig: Any, kind: str, name: str) -> Any:
    return {entry["name"]: entry[kind] for entry in kubeconfig[f"{kind}s"]}[name]


def run(command: list[str]) -> subprocess.CompletedProcess[bytes]:
    """Run kubectl without standard input: its output is captured, so the user would not see a prompt."""
    try:
        return subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, check=False)
    except OSError as error:
        raise InputError(f"{command[0]} cannot be run: {error.strerror}", where="kubectl") from None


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
