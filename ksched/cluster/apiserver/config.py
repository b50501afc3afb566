"""What can be set about the api-server."""

from __future__ import annotations

from typing import Literal

from ksched.common.options import Options
from ksched.sim.delays import Constant, Delay, Duration
from ksched.sim.kernel import MINUTE


class ApiServerConfig(Options):
    """Latencies and switches of the api-server.

    ``request`` and ``response``: one way between a client and the api-server, the server's own work included.
    ``watch``: from the api-server's cache to a watching client. ``compaction_interval``: how often history is given
    up in etcd (0: never); what is older than the last round but one is gone. ``default_toleration_seconds``: how
    long pods tolerate a not ready or unreachable node by default (None switches that admission plugin off).
    ``admission``: ``strict`` admits what kube-apiserver admits by default, so that namespaces and service accounts have
    to exist, new nodes wait for the node controller, and finalizers for theirs. ``lenient`` does without all that, and
    takes priorities as bare numbers: a trace has pods and nodes, and nothing around them.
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
