"""Let the full model leave the messages of waiting pods as they first were, where nothing could tell.

kube-scheduler patches a pod's status whenever a node count in its message changes. In an ideal control plane such a
write has no effect but on the load counters, which get it without the write.
"""

from __future__ import annotations

from collections.abc import Iterator

from ksched.cluster.scheduler.api_port import ApiServerPort
from ksched.framework.decide.cached import is_cached
from ksched.runs.builder import AssembledCluster
from ksched.runs.direct.cluster import changed_options
from ksched.runs.direct.omitted import guarded
from ksched.runs.feature import Setup


def message_observers(setup: Setup) -> Iterator[str]:
    """Name what could tell whether messages are refreshed. A plugin that reads one is noticed during the run."""
    model = setup.options.scheduler
    if model.rate_limit:
        yield "the scheduler has a rate limit"
    if not model.decision.is_zero:
        yield "decisions take time"
    if model.instances > 1:
        yield "there are several schedulers"
    if not is_cached(model.algorithm):
        yield "the plain algorithm is chosen"
    yield from changed_options(setup, ("etcd", "apiserver", "controllers"))
    yield from filter(None, (feature.observes_writes() for feature in setup.features()))
    assert setup.scheduler is not None
    if any(profile.extenders for profile in setup.scheduler.profiles):
        yield "extenders receive whole pods"


def omit_refreshes(cluster: AssembledCluster) -> None:
    """Stop refreshing messages. Whatever reads one from now on raises NeedsFullModel."""
    scheduler = cluster.scheduler
    if scheduler.jobs is not None:  # a job policy keeps waiting pods out of the queue, and writes messages of its own
        return
    port = scheduler.cluster
    assert isinstance(port, ApiServerPort)
    port.not_scheduled = guarded(port.not_scheduled)
    scheduler.messages.are_refreshed = False
    if cluster.api.load is not None:
        scheduler.messages.on_omitted = cluster.api.count_scheduler_writes
