"""runc, the low-level runtime: one process per container, by the four operations of the OCI runtime specification."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import Final

from ksched.cluster.kubelet.execution.behavior import Used, behavior_of
from ksched.cluster.kubelet.execution.cpu_shares import limited
from ksched.cluster.kubelet.execution.usage import memory_limit
from ksched.cluster.kubelet.runtime.cri import CREATED, EXITED, NOTHING, RUNNING, START_ERROR, RuntimeContainer
from ksched.cluster.kubelet.runtime.host import Host
from ksched.cluster.priorities import END
from ksched.errors import InputError
from ksched.tables.pod_view import PodView

SIGTERM: Final = 15
SIGKILL: Final = 9
KILLED: Final = 128 + SIGKILL
"""Exit code of a process that was killed."""
OOM_KILLED: Final = "OOMKilled"
_NOT_STARTED: Final = 128


class Runc:
    """The processes of one node. Calls ``exited`` on process exit and ``used`` on a usage change."""

    def __init__(self, host: Host, exited: Callable[[RuntimeContainer], object], used: Callable[[], object]) -> None:
        self.node = host.node
        self._kernel = host.kernel
        self._processes = host.processes
        self._usage = host.processes.usage
        self._sigterm_exit_code = host.config.sigterm_exit_code
        self._after_sigterm = host.sampler(host.config.stop_container, "stop_container")
        self.disk = 0
        """Bytes that all containers have written."""
        self._exited = exited
        self._used = used

    def create(self, container: RuntimeContainer) -> None:
        """Prepare everything but the process."""
        container.state = CREATED

    def start(self, container: RuntimeContainer) -> None:
        """Start the process and schedule its exit, if it has one."""
        container.state = RUNNING
        container.started_ns = self._kernel.now
        pod, spec = container.sandbox.pod, container.spec
        try:
            container.behavior = behavior_of(pod, spec)
        except InputError as error:
            container.message = str(error)
            self._end(container, _NOT_STARTED, START_ERROR)
            return
        run_ns, exit_code = self._processes.start(pod, spec)
        behavior = container.behavior
        if behavior is not None:
            declared, exit_code = behavior.process(container.attempt)
            run_ns = run_ns if declared is None else declared
            container.use = behavior if behavior.declares_usage else None
        if self._usage is not None:
            replayed = [spec] if container.use is None else []
            kill = partial(self._out_of_memory, container)
            container.consumer = self._usage.start(
                PodView(pod), replayed, self.node, self._processes.work_done(pod), kill
            )
        self._let_run(container, run_ns, exit_code)
        if container.use is not None:
            self._use(container)

    def kill(self, container: RuntimeContainer, signal: int) -> None:
        """Send a signal. SIGTERM stops work and exits after a delay; SIGKILL exits immediately."""
        if container.state != RUNNING:
            return
        _cancel(container)
        self._processes.stop(container.sandbox.pod)
        if signal == SIGKILL:
            self._end(container, KILLED)
            return
        behavior = container.behavior
        delay = behavior.stop if behavior is not None and behavior.stop is not None else self._after_sigterm()
        if delay:
            container.process = self._kernel.call_later(
                delay, self._end, container, self._sigterm_exit_code, priority=END
            )
        else:
            self._end(container, self._sigterm_exit_code)

    def delete(self, container: RuntimeContainer) -> None:
        """Remove the container, killing its process without reporting an exit."""
        _cancel(container)
        if container.state == RUNNING:
            self._processes.stop(container.sandbox.pod)
        container.state = EXITED
        if container.has_usage:
            self._now_uses(container, NOTHING)

    def _let_run(self, container: RuntimeContainer, run_ns: int | None, exit_code: int) -> None:
        """Schedule the exit after ``run_ns`` (None: never)."""
        if run_ns is not None:
            container.process = self._kernel.call_later(run_ns, self._end, container, exit_code, priority=END)

    def _end(self, container: RuntimeContainer, exit_code: int, reason: str | None = None) -> None:
        self._processes.stop(container.sandbox.pod)
        container.process = None
        container.state = EXITED
        container.finished_ns = self._kernel.now
        container.exit_code = exit_code
        container.reason = reason
        if container.has_usage:
            _cancel(container)
            self._now_uses(container, Used(0, 0, container.disk))  # its disk usage remains
        self._exited(container)

    def _out_of_memory(self, container: RuntimeContainer) -> None:
        _cancel(container)
        self._end(container, KILLED, OOM_KILLED)

    def _use(self, container: RuntimeContainer) -> None:
        """Apply the usage that a manifest declares, and schedule its next change."""
        assert container.use is not None
        since = self._kernel.now - container.started_ns
        now, change = container.use.at(since)
        if now.memory <= memory_limit(container.sandbox.pod.spec, container.spec):
            if change is not None:
                container.change = self._kernel.call_later(change - since, self._use, container, priority=END)
            self._now_uses(container, now._replace(cpu=limited(now.cpu, container.spec.resources)))
        elif container.consumer is None:
            self._out_of_memory(container)
        else:
            container.consumer.exceed_limit()

    def _now_uses(self, container: RuntimeContainer, now: Used) -> None:
        if self._usage is not None and container.consumer is not None:
            self._usage.declare(container.consumer, now.cpu, now.memory)
        if now != container.declared:
            self.disk += now.disk - container.disk
            container.declared = now
            self._used()


def _cancel(container: RuntimeContainer) -> None:
    """Cancel the exit and usage timers."""
    if container.process is not None:
        container.process.cancel()
        container.process = None
    if container.change is not None:
        container.change.cancel()
        container.change = None


class PacedRunc(Runc):
    """runc for pods of varying speed: processes exit when their work is done, not after a fixed time."""

    def __init__(self, host: Host, exited: Callable[[RuntimeContainer], object], used: Callable[[], object]) -> None:
        assert host.processes.work is not None
        self._work = host.processes.work
        super().__init__(host, exited, partial(self._use_changed, used))

    def _use_changed(self, then: Callable[[], object]) -> None:
        self._work.use_changed(self.node)
        then()

    def _let_run(self, container: RuntimeContainer, run_ns: int | None, exit_code: int) -> None:
        self._work.begin(self.node, container, run_ns, partial(self._end, container, exit_code))

    def kill(self, container: RuntimeContainer, signal: int) -> None:
        """Stop the process's work and send the signal."""
        if container.state == RUNNING:
            self._work.stop(container)
        super().kill(container, signal)

    def delete(self, container: RuntimeContainer) -> None:
        self._work.stop(container)
        super().delete(container)

    def _end(self, container: RuntimeContainer, exit_code: int, reason: str | None = None) -> None:
        self._work.stop(container)
        super()._end(container, exit_code, reason)
