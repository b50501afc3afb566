"""Container state across restarts, and a pod's next actions (computePodActions in pkg/kubelet/kuberuntime).

Init containers run in sequence, then main containers start in order. A sidecar only has to start up before the next
container begins, and its later restarts block no other container.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final, NamedTuple

from ksched.cluster.kubelet.config import KubeletConfig
from ksched.cluster.kubelet.pods.probes import Prober
from ksched.cluster.kubelet.runtime.cri import EXITED, RUNNING, RuntimeContainer
from ksched.objects.core.pod import Container
from ksched.sim.kernel import SECOND

MAIN: Final = 0
INIT: Final = 1
SIDECAR: Final = 2


@dataclass(slots=True, eq=False, repr=False)
class ContainerRun:
    """A container's latest attempt (``now``), previous attempt (``last``) and ``waiting`` reason and message."""

    spec: Container
    role: int
    now: RuntimeContainer | None = None
    last: RuntimeContainer | None = None
    restarts: int = 0
    waiting: tuple[str, str] | None = None
    prober: Prober | None = None
    backoff: int = 0
    backoff_since: int = 0
    is_killed: bool = False
    """The kubelet has stopped ``now`` in order to restart it, and has not tried to yet."""

    @property
    def is_running(self) -> bool:
        """Whether its process runs."""
        return self.now is not None and self.now.state == RUNNING

    @property
    def has_exited(self) -> bool:
        """Whether it was started and has ended."""
        return self.now is not None and self.now.state == EXITED

    @property
    def is_outdated(self) -> bool:
        """Whether the image has changed since the latest attempt was created."""
        return self.now is not None and self.now.spec.image != self.spec.image

    @property
    def is_started(self) -> bool:
        """Whether it runs and has started up."""
        return self.is_running and (self.prober is None or self.prober.started)

    @property
    def is_ready(self) -> bool:
        """Whether it runs and is ready; an init container is when it has succeeded."""
        if self.role == INIT:
            return self.has_exited and self.now is not None and self.now.exit_code == 0
        return self.is_running and (self.prober is None or (self.prober.started and self.prober.ready))

    @property
    def lets_next_start(self) -> bool:
        """Whether the container after this init container may start: a sidecar has started up, any other succeeded."""
        return self.is_started if self.role == SIDECAR else self.is_ready

    def should_restart(self, policy: str | None) -> bool:
        """Return whether the container restarts after terminating (ShouldContainerBeRestarted)."""
        assert self.now is not None
        if self.role == SIDECAR or self.is_killed:
            return True
        for rule in self.spec.restart_policy_rules:
            codes = rule.exit_codes or {}
            if (self.now.exit_code in codes.get("values", ())) is (codes.get("operator") == "In"):
                return rule.action == "Restart"
        policy = self.spec.restart_policy or policy
        if self.role == INIT or policy == "OnFailure":
            return self.now.exit_code != 0 and policy != "Never"
        return policy != "Never"

    def claim_restart(self, config: KubeletConfig, now: int) -> int:
        """Return the remaining CrashLoopBackOff delay (doBackOff). If it is 0, double the next: 10 s, 20 s ... 5 min.

        The delay counts from the exit, and a long run resets it. For a container that the kubelet has just killed,
        upstream still sees the exit of the attempt before, if there was one.
        """
        assert self.now is not None
        if self.now.finished_ns - self.backoff_since >= config.backoff_reset:
            self.backoff = 0
        is_killed, self.is_killed = self.is_killed, False
        if is_killed and self.last is None:
            return 0
        is_due = is_killed and self.last is not None and self.last.finished_ns + self.backoff <= now
        if not is_due and self.now.finished_ns + self.backoff > now:
            return self.now.finished_ns + self.backoff - now
        self.backoff = min(max(2 * self.backoff, config.initial_backoff), config.max_backoff)
        self.backoff_since = now
        return 0


def go_duration(ns: int) -> str:
    """Format a duration as Go does: 10s, 1m20s."""
    minutes, seconds = divmod(ns // SECOND, 60)
    return f"{minutes}m{seconds}s" if minutes else f"{seconds}s"


class Actions(NamedTuple):
    """Containers to start and to stop. ``is_over``: nothing is left that should run, so the pod has ended."""

    start: list[ContainerRun]
    stop: list[ContainerRun]
    is_over: bool = False


def next_actions(
    init: Sequence[ContainerRun], main: list[ContainerRun], policy: str | None, *, has_initialized: bool
) -> Actions:
    """Choose actions under the restart ``policy``. ``has_initialized``: main containers have started before."""
    if init and all(run.has_exited and not run.should_restart(policy) for run in main):
        return Actions([], [], is_over=True)
    start: list[ContainerRun] = []
    stop: list[ContainerRun] = []
    latest = max((number for number, run in enumerate(init) if run.now is not None), default=0) if init else 0
    for number, run in enumerate(init):
        blocks = not (has_initialized or number < latest or run.lets_next_start)
        if blocks or run.role == SIDECAR:
            if run.now is None or (run.has_exited and run.should_restart(policy)):
                start.append(run)
            elif run.role == SIDECAR and _must_stop(run):
                stop.append(run)
        if blocks:
            return Actions(start, stop, is_over=run.has_exited and run not in start)
    keeps = False
    for run in main:
        now = run.now
        if now is None or (now.state == EXITED and run.should_restart(policy)):
            start.append(run)
            keeps = True
        elif now.state != EXITED:
            keeps = True
            if _must_stop(run):
                stop.append(run)
    return Actions(start, stop, is_over=not keeps)


def _must_stop(run: ContainerRun) -> bool:
    """Return whether a failed probe or a new image requires killing the container."""
    return run.is_running and (run.is_outdated or (run.prober is not None and run.prober.failed is not None))
