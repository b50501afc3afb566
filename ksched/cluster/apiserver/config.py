"""Options of the api-server."""

from __future__ import annotations

from typing import Literal

from ksched.common.options import Options
from ksched.sim.delays import Constant, Delay, Duration
from ksched.sim.kernel import MINUTE


class ApiServerConfig(Options):
    """Latencies and switches of the api-server.

    ``request`` and ``response``: the one-way latency between a client and the api-server, including the server's own
    work. ``watch``: the latency from the api-server's cache to a watching client. ``compaction_interval``: how often
    etcd is compacted (0: never); each round removes the history up to the round before. ``default_toleration_seconds``:
    how long pods tolerate a not ready or unreachable node by default (None disables that admission plugin).
    ``admission``: ``strict`` runs kube-apiserver's default plugins, so namespaces and service accounts must exist, new
    nodes are tainted until the node controller sees them, and protection finalizers are added. ``lenient`` skips these
    and accepts priorities without a class, because a trace has only pods and nodes.
    """

    request: Delay = Constant()
    response: Delay = Constant()
    watch: Delay = Constant()
    compaction_interval: Duration = 5 * MINUTE
    default_toleration_seconds: int | None = 300
    admission: Literal["lenient", "strict"] = "lenient"

    @property
    def is_instant(self) -> bool:
        """Whether no message between the api-server and a client takes time."""
        return self.request.is_zero and self.response.is_zero and self.watch.is_zero
