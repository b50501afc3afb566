"""Serve the cluster of a run to an external scheduler on loopback.

The scheduler lives in real time, so virtual time follows the wall clock while it may be working. Virtual time jumps to
the next change of a pod or node when the scheduler has nothing to do.
See docs/reference/rules/scheduler-processes.md.
"""

from __future__ import annotations

import asyncio
import shutil
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path

import uvicorn
import yaml

from ksched.common.programs import Program
from ksched.common.result_directory.layout import SCHEDULER_LOG
from ksched.common.sockets import LOOPBACK, listen
from ksched.common.warning_record import Rank, WarningRecord
from ksched.errors import InputError
from ksched.objects import Pod
from ksched.objects.machinery.meta import condition_of
from ksched.objects.wellknown import DEFAULT_NAMESPACE
from ksched.runs.run_spec import ExternalScheduler, Progress, RunOutput, RunSpec
from ksched.runs.simulation import Simulation, setup_of
from ksched.serve.asgi import application, server_config
from ksched.serve.backend import Backend, Pace, wait_for_event
from ksched.serve.credentials import new_certificate, new_token, write_kubeconfig
from ksched.serve.external.observer import DecisionObserver
from ksched.serve.handlers.router import RequestHandler
from ksched.serve.messages import Request, Response
from ksched.sim.kernel import SECOND

_POLL_S = 0.05
_REACTION_S = 0.5
"""The time that the scheduler gets to react to a change that lets no pending pod fit, for example by preempting."""
_SYNCED_AFTER_S = 1
"""The scheduler is ready once it has read the pods and sent no request for this long."""
_MAX_LAG = SECOND // 2
_LOGGED_LINES = 500
_NOT_REPRODUCIBLE = WarningRecord(
    "real-time", "an external scheduler ran in real time, so the results are not reproducible"
)
_OVERLOADED = WarningRecord(
    "behind-real-time",
    "the simulation fell behind real time, which distorts waits; use fewer workers (-j 1) or a smaller trace",
    rank=Rank.DECISIVE,
)
_NOTE = (
    "an external scheduler's attempts are recorded only if they bind a pod or change its status, and have no scores "
    "or victims"
)
_PROBE_NAME = "ksched-liveness-probe"
_PROBE = {
    "metadata": {"namespace": DEFAULT_NAMESPACE, "name": _PROBE_NAME},
    "spec": {"containers": [{"name": "main", "image": "probe"}], "tolerations": [{"operator": "Exists"}]},
}


def simulate_external(spec: RunSpec, progress: Progress) -> RunOutput:
    """Execute a run whose policy is an external scheduler. Its log is stored with the run's tables.

    Raises:
        InputError: The scheduler exited or stalled. The message ends with its last log lines.
    """
    assert spec.external is not None
    simulation = Simulation(spec, progress, setup=replace(setup_of(spec), is_served=True))
    with tempfile.TemporaryDirectory(prefix="ksched-") as folder:
        output = asyncio.run(_serve(simulation, spec.external, Path(folder), spec.experiment_folder))
        if spec.folder is not None:
            shutil.copyfile(Path(folder, SCHEDULER_LOG), spec.folder / SCHEDULER_LOG)
    return output


async def _serve(simulation: Simulation, external: ExternalScheduler, folder: Path, cwd: Path | None) -> RunOutput:
    clock = _Clock(simulation)
    handler, observer = _Handler(Backend(simulation.cluster, clock), clock), DecisionObserver(simulation.cluster)
    certificate, token = new_certificate(LOOPBACK), new_token()
    server = _Server(server_config(application(handler, None, token), certificate, folder, log_level="critical"))
    with listen(LOOPBACK, 0) as socket:
        kubeconfig = folder / "kubeconfig"
        write_kubeconfig(kubeconfig, f"https://{LOOPBACK}:{socket.getsockname()[1]}", certificate, token)
        program = _start(external, kubeconfig, cwd)
        serving = asyncio.create_task(server.serve([socket]))
        try:
            return await _Supervisor(simulation, external, program, clock, observer).run(handler)
        finally:
            program.stop()
            server.should_exit = True
            await serving


def _start(external: ExternalScheduler, kubeconfig: Path, cwd: Path | None) -> Program:
    written, config = external.configuration, kubeconfig.with_name("config.yaml")
    connection = {**(written.get("clientConnection") or {}), "kubeconfig": str(kubeconfig)}
    config.write_text(
        yaml.safe_dump({**written, "clientConnection": connection, "leaderElection": {"leaderElect": False}}),
        encoding="utf-8",
    )
    command = [
        word.replace("{kubeconfig}", str(kubeconfig)).replace("{config}", str(config)) for word in external.command
    ]
    return Program(command, kubeconfig.with_name(SCHEDULER_LOG), cwd=cwd, environment={"KUBECONFIG": str(kubeconfig)})


class _Server(uvicorn.Server):
    @contextmanager
    def capture_signals(self) -> Iterator[None]:
        """Leave interrupts to the experiment."""
        yield


class _Clock(Pace):
    """Virtual time that stands still until :meth:`resume` and after the run, and otherwise follows the wall clock.

    Attributes:
        lag: The longest time by which an event was processed late (ns).
        error: An exception of the simulation, which the supervisor raises.
    """

    def __init__(self, simulation: Simulation) -> None:
        super().__init__(simulation.cluster.kernel)
        self.lag = 0
        self.error: Exception | None = None
        self._simulation = simulation
        self._offset: int | None = None

    def resume(self) -> None:
        self._offset = self._kernel.now - time.monotonic_ns()

    def stop(self) -> None:
        self._offset = None

    def settle(self) -> None:
        kernel, target = self._kernel, self._kernel.now
        if self._offset is not None and not self._simulation.is_over:
            target = max(target, time.monotonic_ns() + self._offset)
            self.lag = max(self.lag, target - self._next_time())
        try:
            kernel.drain(target)
        except Exception as error:  # inside a request, it would only fail that request
            self.error = self.error or error
        if not self._simulation.is_over:
            kernel.now = min(target, self._next_time())
        self._wakeup.set()

    def skip_to_change(self, observer: DecisionObserver) -> None:
        seen = observer.changes
        while observer.changes == seen and not self._simulation.is_over:
            self._kernel.drain(self._next_time())
        self.resume()

    async def sleep(self) -> None:
        """Wait for the next event or request."""
        self._wakeup.clear()
        await wait_for_event(self._wakeup, min(_POLL_S, (self._next_time() - self._kernel.now) / SECOND))

    def _next_time(self) -> int:
        upcoming = self._kernel.next_time()
        assert upcoming is not None  # a timed replay always has its next sample scheduled
        return upcoming


class _Handler(RequestHandler):
    """Brings the clock up to date before each request, and notes when the scheduler has filled its cache."""

    def __init__(self, backend: Backend, clock: _Clock) -> None:
        super().__init__(backend)
        self._clock = clock
        self._first_read_s: float | None = None
        self._last_request_s = 0.0

    async def answer(self, request: Request) -> Response:
        self._clock.settle()
        self._last_request_s = time.monotonic()
        if self._first_read_s is None and request.path.endswith("/pods"):
            self._first_read_s = self._last_request_s
        return await super().answer(request)

    def is_synced(self) -> bool:
        if self._first_read_s is None:
            return False
        # A scheduler that polls is never quiet.
        quiet_since = min(self._last_request_s, self._first_read_s + 3 * _SYNCED_AFTER_S)
        return time.monotonic() - quiet_since >= _SYNCED_AFTER_S


class _Supervisor:
    """Advances the run, and fails it if the scheduler exits or stalls."""

    def __init__(
        self,
        simulation: Simulation,
        external: ExternalScheduler,
        program: Program,
        clock: _Clock,
        observer: DecisionObserver,
    ) -> None:
        self._simulation = simulation
        self._skip_after_s = external.skip_after_ns / SECOND
        self._timeout_s = external.timeout_ns / SECOND
        self._program = program
        self._clock = clock
        self._observer = observer
        self._marks_pods = True
        """Whether the scheduler marks pods as unschedulable, until it is seen not to."""

    async def run(self, handler: _Handler) -> RunOutput:
        await self._wait_for(handler.is_synced, "did not list or watch pods")
        await self._replay()
        has_pending = bool(self._observer.pending)
        warnings = (_NOT_REPRODUCIBLE, *[_OVERLOADED] * (self._clock.lag > _MAX_LAG), *self._simulation.warnings())
        output = self._simulation.output()
        if has_pending:
            await self._probe()
        # That table counts the requests and queues of the modelled scheduler.
        tables = {name: table for name, table in output.tables.items() if name != "control_plane"}
        reason = "an external scheduler needs the api-server"
        return replace(output, tables=tables, records=warnings, notes=(_NOTE, *output.notes), path_reason=reason)

    async def _replay(self) -> None:
        clock, observer = self._clock, self._observer
        clock.resume()
        changes, changed_s = observer.changes, time.monotonic()
        while True:
            clock.settle()
            self._check_alive()
            if self._simulation.is_over:
                clock.stop()
                return
            if observer.changes != changes:
                changes, changed_s = observer.changes, time.monotonic()
            if self._is_idle(time.monotonic() - changed_s):
                clock.skip_to_change(observer)
                await asyncio.sleep(0)
            else:
                await clock.sleep()

    def _is_idle(self, quiet_s: float) -> bool:
        """Return whether the scheduler has nothing to do. Raise InputError if it has had work for too long."""
        if not self._observer.pending:
            return True
        if quiet_s < min(_REACTION_S, self._skip_after_s):
            return False
        backlog = self._observer.backlog()
        if backlog.ignored is not None:
            if quiet_s > self._timeout_s:
                raise self._stalled(f"neither bound nor rejected pod {backlog.ignored}")
            return False
        if quiet_s < self._skip_after_s:
            return not (backlog.has_fitting or (backlog.has_unmarked and self._marks_pods))
        self._marks_pods &= not backlog.has_unmarked
        return True

    async def _probe(self) -> None:
        """Check with a pod outside the results that the scheduler still responds, and so left the others on purpose."""
        cluster = self._simulation.cluster
        observers = cluster.pod_observers
        for listeners in observers.added, observers.changed, observers.deleted:
            listeners.clear()
        cluster.api.create(Pod.model_validate(_PROBE), lambda result, error: None)
        self._clock.settle()

        def is_answered() -> bool:
            probe = cluster.api.lookup.find("pods", DEFAULT_NAMESPACE, _PROBE_NAME)
            return probe is None or condition_of(probe.status.conditions, "PodScheduled") is not None

        await self._wait_for(is_answered, "left pods pending and did not respond to a new one")

    async def _wait_for(self, condition: Callable[[], bool], failure: str) -> None:
        deadline = time.monotonic() + self._timeout_s
        while not condition():
            self._check_alive()
            if time.monotonic() > deadline:
                raise self._stalled(failure)
            await asyncio.sleep(_POLL_S)

    def _check_alive(self) -> None:
        if self._clock.error is not None:
            raise self._clock.error
        if (code := self._program.exit_code) is not None:
            raise self._failure(f"exited with code {code}" if code >= 0 else f"was ended by signal {-code}")

    def _stalled(self, problem: str) -> InputError:
        return self._failure(f"stalled: it {problem} within the policy's timeout of {self._timeout_s:g} s")

    def _failure(self, problem: str) -> InputError:
        program, tail = self._program, self._program.tail(10)
        log = "\n    ".join(["its log ends with:", *tail.splitlines()]) if tail else "its log is empty"
        error = InputError(f"the scheduler {program.command[0]} {problem}", hint=log)
        error.add_note(f"\nlog of {' '.join(program.command)}:\n{program.tail(_LOGGED_LINES)}")
        return error
