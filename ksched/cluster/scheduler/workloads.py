"""The scheduler's implementation of :class:`ksched.framework.jobs.workloads.Workloads`."""

from __future__ import annotations

import warnings
from collections.abc import Callable, Container, Sequence
from typing import Any

from ksched.cluster.scheduler.port import ClusterPort, Handlers
from ksched.errors import PluginWarning
from ksched.objects import Job, KubeObject
from ksched.objects.wellknown import DEFAULT_SCHEDULER
from ksched.sim.kernel import SECOND, Kernel

_RETRY = 5 * SECOND


class LostPods:
    """Knows which pods of a trace replace which. This one serves a cluster without a trace."""

    def will_be_replaced(self, uid: str) -> bool:
        return False

    def predecessors(self, uid: str) -> Sequence[str]:
        return ()


class ClusterWorkloads:
    """The workloads whose pods go to one of the scheduler's ``profiles``. ``replan`` asks for a new job plan."""

    def __init__(
        self, cluster: ClusterPort, kernel: Kernel, profiles: Container[str], replan: Callable[[], object]
    ) -> None:
        self.lost_pods = LostPods()
        self._cluster = cluster
        self._kernel = kernel
        self._profiles = profiles
        self._replan = replan
        self._wanted: dict[str | None, bool] = {}
        """The values of ``spec.suspend`` that are being written, by uid."""

    def watch(self, kind: type[KubeObject], changed: Callable[[Any, Any], bool]) -> None:
        def notify(old: Any, new: Any) -> None:
            if new is None:
                self._wanted.pop(old.metadata.uid, None)
            old, new = self._if_own(old), self._if_own(new)
            if (old is not None or new is not None) and changed(old, new):
                self._replan()

        handlers = Handlers(lambda new: notify(None, new), notify, lambda old: notify(old, None))
        self._cluster.watch_kind(kind, handlers)

    def _if_own(self, obj: Any) -> Any:
        template = getattr(getattr(obj, "spec", None), "template", None)
        is_own = template is None or (template.spec.scheduler_name or DEFAULT_SCHEDULER) in self._profiles
        return obj if is_own else None

    def will_be_replaced(self, uid: str) -> bool:
        return self.lost_pods.will_be_replaced(uid)

    def predecessors(self, uid: str) -> Sequence[str]:
        return self.lost_pods.predecessors(uid)

    def set_suspended(self, job: Job, suspended: bool) -> None:
        is_writing = job.metadata.uid in self._wanted
        self._wanted[job.metadata.uid] = suspended
        if not is_writing:
            self._write(job, failures=0)

    def _write(self, job: Job, failures: int) -> None:
        uid = job.metadata.uid
        suspended = self._wanted.get(uid)
        if suspended is None:
            return

        def change(stored: Job) -> Job:
            return stored.replaced(spec=stored.spec.replaced(suspend=suspended))

        def answered(result: object, error: str | None) -> None:
            if uid not in self._wanted:
                return
            if error is not None:
                if failures == 1:  # the first may have been for a Job that was just deleted
                    action = "suspend" if suspended else "resume"
                    warnings.warn(f"cannot {action} Job {job.key}, trying again: {error}", PluginWarning, stacklevel=1)
                self._kernel.call_later(_RETRY, self._write, job, failures + 1)
            elif self._wanted[uid] != suspended:
                self._write(job, 0)
            else:
                del self._wanted[uid]

        self._cluster.plugin_api().patch(job, change, answered)
