"""Pod logs, with upstream's errors. Logs are empty because simulated processes have no output."""

from __future__ import annotations

from typing import Any

from ksched.cluster.apiserver.errors import ApiError, bad_request
from ksched.objects.core.node import Node
from ksched.objects.core.pod import Pod
from ksched.serve.backend import Backend
from ksched.serve.messages import Request, Response


async def read(backend: Backend, namespace: str | None, name: str, request: Request) -> Response:
    """Handle a GET of a container's log (pkg/registry/core/pod/strategy.go, LogLocation)."""
    pod = await backend.ask(backend.api.get, Pod, namespace, name)
    _check_container(pod, request.option("container") or "")
    if not pod.spec.node_name:
        raise bad_request(f"pod {name} does not have a host assigned")
    node = await backend.ask(backend.api.get, Node, None, pod.spec.node_name)
    if not node.status.addresses:
        # Upstream fails to find the kubelet's address.
        raise ApiError(500, "", "no preferred addresses found; known addresses: []")
    return Response(200, "", {"Content-Type": "text/plain"})


def _check_container(pod: Any, wanted: str) -> None:
    containers, initial = ([each.name for each in found] for found in (pod.spec.containers, pod.spec.init_containers))
    if wanted and wanted not in (*containers, *initial):
        raise bad_request(f"container {wanted} is not valid for pod {pod.name}")
    if not wanted and len(containers) > 1:
        others = f" or one of the init containers: [{' '.join(initial)}]" if initial else ""
        raise bad_request(
            f"a container name must be specified for pod {pod.name}, choose one of: [{' '.join(containers)}]{others}"
        )
