"""RequestTable: the plugin behind ``--policy requests.csv``."""

from __future__ import annotations

from collections import defaultdict

from pydantic import Field, NonNegativeInt

from ksched.objects import CPU, MEMORY
from ksched.objects.wellknown import OWNER_ANNOTATION
from ksched.tables import PodView
from ksched_plugins.plugin_args import PluginArgs


class RequestRow(PluginArgs):
    """The requests of a container. An empty namespace, kind or container matches any."""

    namespace: str = Field("", description="the workload's namespace")
    kind: str = Field("", description="the workload's kind, such as `Deployment`")
    name: str = Field(description="the workload's name; outside a Kubernetes cluster, the job's")
    container: str = Field("", description="its name")
    cpu: NonNegativeInt | None = Field(None, description="CPU request in millicores; null keeps the current one")
    memory: NonNegativeInt | None = Field(None, description="memory request in bytes; null keeps the current one")

    def matches(self, namespace: str, kind: str, container: str) -> bool:
        """Return whether the row is about a container of a workload with its name."""
        is_of_kind = self.kind.casefold() in ("", kind.casefold())
        return is_of_kind and self.namespace in ("", namespace) and self.container in ("", container)

    def __str__(self) -> str:
        return "/".join(filter(None, (self.namespace, self.kind, self.name, self.container)))


class RequestTableArgs(PluginArgs):
    """The arguments of RequestTable."""

    rows: list[RequestRow] = Field([], description="if several match a container, the last one counts")


class RequestTable:
    """Set the requests that a table lists. A CSV file, or KRR's output, is a policy with this plugin.

    Source: ksched
    Claimed: nothing of its own; it tests the requests that you or a recommender have chosen
    """

    name = "RequestTable"
    Args = RequestTableArgs

    def __init__(self, args: RequestTableArgs) -> None:
        self.named_containers = args.rows
        self._by_name: defaultdict[str, list[RequestRow]] = defaultdict(list)
        for row in args.rows:
            self._by_name[row.name].append(row)

    def set_requests(self, pod: PodView) -> dict[str, dict[str, int | None]]:
        """Look up each container."""
        kind, _, name = pod.plain_annotations.get(OWNER_ANNOTATION, f"/{pod.job}").partition("/")
        sizes = {}
        for row in self._by_name.get(name, ()):
            for container in pod.container_requests:
                if row.matches(pod.namespace, kind, container):
                    sizes[container] = {CPU: row.cpu, MEMORY: row.memory}
        return sizes
