"""Track the work of pods whose speed varies.

A pod's clock counts work in ns at speed 1. A process exits when the clock reaches the mark set at its start, so a speed
change only reschedules the exit. Clocks are integers, which keeps results exact.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Sequence
from math import prod
from typing import Final, NamedTuple

from ksched.cluster.kubelet.execution.run_time_model import (
    Machine,
    RunningPod,
    RunTimeModel,
    added_seconds,
    checked_job_speed,
    checked_speed,
    has_hooks,
    tell,
)
from ksched.cluster.kubelet.execution.usage import Usage
from ksched.cluster.kubelet.runtime.cri import RuntimeContainer
from ksched.cluster.priorities import DELIVERY, END, PACE, PACE_AFTER_ENDS
from ksched.errors import InputError
from ksched.framework.diagnostics.plugin_values import PluginValues
from ksched.objects.core.node import Node
from ksched.objects.core.pod import Pod
from ksched.objects.resources import CPU
from ksched.objects.scaling import SCALING
from ksched.sim.kernel import HOUR, SECOND, Kernel, Timer
from ksched.tables.pod_view import PodView

UNIT: Final = 10**15
"""A clock's ticks in one ns of work; speeds are whole numbers of ticks a ns."""
_YEAR: Final = 8766 * HOUR
LAST_END_NS: Final = 290 * _YEAR
"""No pod may end later, since recorded times have 64 bits."""


class Ran(NamedTuple):
    """A pod has run on ``node`` from ``begin`` to ``end``, and done ``work`` (ns). ``alone_s``: how long that would
    have taken without neighbours. ``added``: the part of its time before its work began (ns)."""

    pod: PodView
    node: str
    begin: int
    end: int
    work: int
    alone_s: float
    added: int = 0


class _Process:
    """``mark``: the pod's clock when its work is done, None for one without an end. ``then`` ends it."""

    __slots__ = ("mark", "then")

    def __init__(self, mark: int | None, then: Callable[[], object]) -> None:
        self.mark = mark
        self.then = then


class _Run:
    """A running pod: its ``clock`` as of ``since``, its ``own`` speed and its effective ``pace``.

    The clock stands still for the first ``added`` ns, during which ``since`` lies in the future. A *period* lasts until
    a hook or a signal changes the model's answers. ``alone`` is the pod's speed without neighbours in the present one.
    """

    __slots__ = (
        *("added", "alone", "alone_s", "began", "begin_clock", "clock", "gang", "node", "own", "pace", "period"),
        *("processes", "since", "view"),
    )

    def __init__(self, view: RunningPod, node: str, now: int, clock: int, added: int) -> None:
        self.view = view
        self.node = node
        self.began = now
        self.added = added
        self.since = now + added
        self.clock = self.begin_clock = clock
        self.own: int | None = None
        self.pace: int | None = None
        self.period = (self.since, clock)
        self.alone: float | None = None
        self.alone_s = 0.0
        self.gang: tuple[str, str] | None = None
        """Set if its speed depends on the other pods of its job."""
        self.processes: dict[RuntimeContainer, _Process] = {}

    def settle(self, now: int) -> None:
        """Move the clock on to ``now``."""
        if now > self.since:
            self.clock += (self.pace or 0) * (now - self.since)
            self.since = now


class Work:
    """The work of all pods. ``find_node`` returns a Node by name, or None if deleted.

    With ``lockstep``, a gang runs at the speed of its slowest pod. ``on_stop`` callbacks receive a :class:`Ran`.
    With ``shares_cpu``, the model depends on usage while a node's CPU is overloaded. ``own`` is the user's model, for
    its ``added_seconds`` and hooks. ``full_speed`` gives a pod's undisturbed speed on a node, where that is not 1.
    """

    def __init__(
        self,
        kernel: Kernel,
        model: object,
        find_node: Callable[[str], Node | None],
        *,
        lockstep: bool = False,
        job_models: Sequence[RunTimeModel] = (),
        shares_cpu: bool = False,
        own: object = None,
        full_speed: Callable[[PodView, Node], float] | None = None,
    ) -> None:
        self._full_speed = full_speed
        self._own = own
        self._has_hooks = has_hooks(own)
        self.on_hook: list[Callable[[str, RunningPod, Machine], object]] = []
        """Called with the name and the arguments of each hook that the model has had."""
        self.records: PluginValues | None = None
        """Takes what the model records about pods."""
        self.is_steady = False
        """Whether a pod begins at once, and keeps the speed that its node has for it."""
        self._asking_all: Timer | None = None
        self._shares_cpu = shares_cpu
        self._usage: Usage | None = None
        self._job_models = job_models
        self._job_speeds: dict[tuple[str, str], float] = {}
        self.on_stop: list[Callable[[Ran], object]] = []
        self.on_speed: list[Callable[[PodView, str, float], object]] = []
        """Called with a pod, its node and its speed, whenever that has been computed."""
        self.on_pace: list[Callable[[str], object]] = []
        """Called with the uid of a pod whose :meth:`pace` has changed."""
        self.on_signal: list[Callable[[], object]] = []
        """Called when a signal changes on which the speed of a running pod rests."""
        self.input_ready_ns: Callable[[PodView, str], int] | None = None
        """Returns when the data from a pod's predecessors is on a node."""
        self._kernel = kernel
        self._model = model
        self._find_node = find_node
        self._lockstep = lockstep
        self._runs: dict[str, _Run] = {}
        """By uid."""
        self._on_node: defaultdict[str, dict[str, _Run]] = defaultdict(dict)
        self._gangs: defaultdict[tuple[str, str], dict[str, _Run]] = defaultdict(dict)
        self._nodes: dict[str, Node] = {}
        self._stopped: dict[str, int] = {}
        """Clocks of pods that do not run now."""
        self._due: dict[str, Timer] = {}
        """Nodes whose pod speeds must be recomputed at this instant."""
        self._expiries: dict[str, Timer] = {}
        """By node, the next change of a signal on which the speeds of its pods depend."""
        self._reads_use = False
        """Whether the model has ever read usage. Until then, usage changes are ignored."""

    def begin(self, node: str, container: RuntimeContainer, run_ns: int | None, then: Callable[[], object]) -> None:
        """Start a process that calls ``then`` after ``run_ns`` of work (None: never)."""
        pod, now = container.sandbox.pod, self._kernel.now
        uid = pod.metadata.uid or ""
        run = self._runs.get(uid)
        is_start = run is None
        if run is None:
            view = RunningPod(pod, self.records)
            added = 0
            if uid not in self._stopped:  # a restarted container has its data
                added = self._added_ns(view, node)
            run = self._runs[uid] = _Run(view, node, now, self._stopped.pop(uid, 0), added)
            self._on_node[node][uid] = run
            if (self._lockstep or self._job_models) and (run.view.gang or SCALING in pod.metadata.annotations):
                run.gang = (run.view.namespace, run.view.gang or run.view.job)
                self._gangs[run.gang][uid] = run
                self._job_speeds.pop(run.gang, None)
        run.settle(now)
        run.processes[container] = _Process(None if run_ns is None else run.clock + run_ns * UNIT, then)
        run.view.containers.append(container)
        self._schedule_update(node, PACE)
        if is_start and self._has_hooks:
            self._tell("pod_started", run, PACE)

    def _added_ns(self, pod: RunningPod, node: str) -> int:
        """Return the time before a pod's work begins: the wait for its input, and then what the model adds."""
        added = 0
        if self.input_ready_ns is not None:
            added = max(self.input_ready_ns(pod, node) - self._kernel.now, 0)
        if self._own is not None:
            added += round(added_seconds(self._own, pod, self._machine(node, [pod])) * SECOND)
        return added

    def _tell(self, hook: str, run: _Run, priority: int) -> None:
        machine = self._machine(run.node, [other.view for other in self._on_node[run.node].values()])
        if tell(self._own, hook, run.view, machine) and self._asking_all is None:
            self._asking_all = self._kernel.call_later(0, self._ask_all_again, priority, priority=priority)
        for listener in self.on_hook:
            listener(hook, run.view, machine)

    def _ask_all_again(self, priority: int) -> None:
        self._asking_all = None
        for node in self._on_node:
            self._expire(node, priority)

    def stop(self, container: RuntimeContainer) -> None:
        """Stop the process's work, if it is running."""
        uid = container.sandbox.pod.metadata.uid or ""
        run = self._runs.get(uid)
        if run is None or container not in run.processes:
            return
        run.settle(self._kernel.now)
        if self.on_stop and len(run.processes) == 1:
            self._notify(run)
        del run.processes[container]
        run.view.containers.remove(container)
        self._schedule_update(run.node, PACE_AFTER_ENDS)
        if run.processes:
            return
        del self._runs[uid]
        self._stopped[uid] = run.clock
        del self._on_node[run.node][uid]
        if run.gang is not None:
            del self._gangs[run.gang][uid]
            self._job_speeds.pop(run.gang, None)
            self._keep_step(run.gang)
        if self._has_hooks:
            self._tell("pod_ended", run, PACE_AFTER_ENDS)

    def at_full_speed(self, pod: Pod, duration_ns: int) -> int:
        """Return the work that a pod does on its node in a duration that a user gave, as between checkpoints."""
        if self._full_speed is None or not duration_ns or not pod.spec.node_name:
            return duration_ns
        speed = self._full_speed(PodView(pod), self._machine(pod.spec.node_name, []).node)
        # Rounding down keeps a checkpoint that is due at the instant of a stop.
        return max(int(duration_ns * speed), 1)

    def speeds_together(self, node: Node, pods: list[RunningPod]) -> list[float]:
        """Return the speeds that some pods would have if they shared a node."""
        machine = Machine(node, pods)
        return [
            checked_speed(self._model, pod, machine, pods[:place] + pods[place + 1 :]) for place, pod in enumerate(pods)
        ]

    def follow(self, usage: Usage) -> None:
        """Recompute speeds whenever replayed usage changes in a way that the model can notice."""
        self._usage = usage

    def _watch(self, usage: Usage, machine: Machine) -> None:
        if self._reads_use:
            for load in usage.loads.values():
                load.watch(machine.name, self.use_changed, -1)
        elif self._shares_cpu:
            usage.loads[CPU].watch(machine.name, self.use_changed, machine.allocatable(CPU))

    def use_changed(self, node: str) -> None:
        """Recompute speeds after a usage change on the node."""
        if (self._reads_use or self._shares_cpu) and self._on_node.get(node):
            self._schedule_update(node, PACE)

    def done(self, uid: str) -> int:
        """Return the work a pod has done since its first start (ns)."""
        run = self._runs.get(uid)
        if run is None:
            return _ns(self._stopped.get(uid, 0))
        run.settle(self._kernel.now)
        return _ns(run.clock)

    def pace(self, uid: str) -> tuple[float, int] | None:
        """Return a pod's speed, and the time from which it works at it (ns); None unless it runs and has a speed."""
        run = self._runs.get(uid)
        if run is None or run.pace is None:
            return None
        return run.pace / UNIT, max(run.since, self._kernel.now)

    def is_stalled(self, uid: str) -> bool:
        """Return whether a pod has the speed 0, and no signal will change that the model has read."""
        run = self._runs.get(uid)
        return run is not None and run.pace == 0 and not self._expiries

    @property
    def reads_usage(self) -> bool:
        """Whether speeds may change with the usage alone."""
        return self._reads_use and self._usage is not None

    def forget(self, uid: str) -> None:
        """Drop a deleted pod."""
        self._stopped.pop(uid, None)

    # -- speeds -----------------------------------------------------------------------------------------------

    def _schedule_update(self, node: str, priority: int) -> None:
        """Schedule one speed update for the changes of this instant."""
        due = self._due.get(node)
        if due is None or not due.pending:
            self._due[node] = self._kernel.call_later(0, self._update_speeds, node, priority=priority)

    def _update_speeds(self, node: str) -> None:
        del self._due[node]
        runs = self._on_node[node]
        if not runs:
            del self._on_node[node]
            if node in self._expiries:
                self._expiries.pop(node).cancel()
            return
        pods = [run.view for run in runs.values()]
        machine = self._machine(node, pods)
        gangs: dict[tuple[str, str], None] = {}
        for place, run in enumerate(runs.values()):
            run.own = round(checked_speed(self._model, run.view, machine, pods[:place] + pods[place + 1 :]) * UNIT)
            if run.gang is not None:
                gangs[run.gang] = None
            else:
                self._run_at(run, run.own)
        self._reads_use = self._reads_use or any(pod.was_asked for pod in pods)
        if self._usage is not None:
            self._watch(self._usage, machine)
        for gang in gangs:
            self._keep_step(gang)
        if self._has_hooks or node in self._expiries:
            for run in runs.values():
                self._speed_alone(run)

    def read_ns(self) -> int:
        """Return the time of the run, for a model."""
        return self._kernel.now

    def expire_at(self, node: str, change_ns: int) -> None:
        """Ask for the speeds on a node again when a signal changes."""
        timer = self._expiries.get(node)
        if timer is None or change_ns < timer.time:
            if timer is not None:
                timer.cancel()
            self._expiries[node] = self._kernel.call_at(change_ns, self._signal_changed, node, priority=DELIVERY)

    def _signal_changed(self, node: str) -> None:
        del self._expiries[node]
        self._expire(node, PACE_AFTER_ENDS)
        for listener in self.on_signal:
            listener()

    def _expire(self, node: str, priority: int) -> None:
        """Drop the speeds on a node, since the model would now give others."""
        for run in self._on_node[node].values():
            self._end_period(run)
            if run.gang is not None:
                self._job_speeds.pop(run.gang, None)
        self._schedule_update(node, priority)

    def _speed_alone(self, run: _Run) -> float:
        if run.alone is None:
            run.alone = checked_speed(self._model, run.view, self._machine(run.node, [run.view]), [])
        return run.alone

    def _end_period(self, run: _Run) -> None:
        run.settle(self._kernel.now)
        since, clock = run.period
        alone = self._speed_alone(run)
        run.alone_s += _ns(run.clock - clock) / SECOND / alone if alone else (run.since - since) / SECOND
        run.period = (run.since, run.clock)
        run.alone = None

    def _keep_step(self, gang: tuple[str, str]) -> None:
        """Apply the speed of the whole job to its pods and, in lockstep, that of the slowest of them."""
        members = self._gangs[gang]
        if not members:
            del self._gangs[gang]
            return
        slowest = min((run.own for run in members.values() if run.own is not None), default=None)
        factor = self._job_speed(gang) if self._job_models else 1
        begins = max(run.since for run in members.values())
        for run in members.values():
            if self._lockstep and begins > max(run.since, self._kernel.now):
                self._wait_until(run, begins)
            pace = slowest if self._lockstep else run.own
            if pace is not None:
                self._run_at(run, round(pace * factor))

    def _wait_until(self, run: _Run, time_ns: int) -> None:
        """Stop a pod's clock until another member of its gang begins to work."""
        self._end_period(run)
        run.added += time_ns - run.since
        run.since = time_ns
        run.period = (time_ns, run.clock)
        run.pace = None  # so that its exit is scheduled anew

    def _job_speed(self, gang: tuple[str, str]) -> float:
        if gang not in self._job_speeds:
            pods = [run.view for run in self._gangs[gang].values()]
            nodes = [self._machine(run.node, []) for run in self._gangs[gang].values()]
            self._job_speeds[gang] = prod(checked_job_speed(model, pods, nodes) for model in self._job_models)
        return self._job_speeds[gang]

    def _run_at(self, run: _Run, pace: int) -> None:
        now, is_new = self._kernel.now, run.pace != pace
        if is_new:
            run.settle(now)
            run.pace = pace
            for follower in self.on_pace:
                follower(run.view.uid)
        for listener in self.on_speed:
            listener(run.view, run.node, pace / UNIT)
        for container, process in run.processes.items():
            if container.consumer is not None:
                container.consumer.set_pace(pace / UNIT)
            if process.mark is None or not (is_new or container.process is None):
                continue
            if container.process is not None:
                container.process.cancel()
                container.process = None
            if not pace:
                continue
            left = process.mark - run.clock - pace * (now - run.since)
            due = now + max(_time_for(left, pace), 0)
            if due > LAST_END_NS:
                raise _ends_too_late(run, pace, due)
            container.process = self._kernel.call_at(due, self._finished, run, process, priority=END)

    def _finished(self, run: _Run, process: _Process) -> None:
        run.settle(self._kernel.now)
        assert process.mark is not None
        run.clock = process.mark  # a ns is not exactly so much work
        process.then()

    def _machine(self, name: str, pods: list[RunningPod]) -> Machine:
        node = self._find_node(name)
        if node is None:
            node = self._nodes[name]  # deleted, with pods that still run
        else:
            self._nodes[name] = node
        return Machine(node, pods, self)

    def _notify(self, run: _Run) -> None:
        self._end_period(run)
        now = self._kernel.now
        added = min(run.added, now - run.began)
        ran = Ran(run.view, run.node, run.began, now, _ns(run.clock - run.begin_clock), run.alone_s, added)
        for listener in self.on_stop:
            listener(ran)


def _ends_too_late(run: _Run, pace: int, due_ns: int) -> InputError:
    added = f" and with {run.added / SECOND:g} added seconds" if run.added else ""
    return InputError(
        f"pod {run.view.key} would end after {due_ns / _YEAR:,.0f} years, at the speed {pace / UNIT:g}{added} on node "
        f"{run.node}; a replay may not span more than {LAST_END_NS // _YEAR} years",
        hint="check the units of the speeds and times: 1 is nominal speed, and 0.5 takes twice as long. "
        "To pause a pod, give it the speed 0",
    )


class SteadyPace:
    """What :class:`Work` would compute for a pod that keeps one speed."""

    __slots__ = ("_pace",)

    def __init__(self, speed: float) -> None:
        self._pace = round(speed * UNIT)

    @property
    def speed(self) -> float:
        """The speed, at the resolution of a pod's clock."""
        return self._pace / UNIT

    def duration_ns(self, work_ns: int) -> int:
        """Return how long some work takes."""
        return _time_for(work_ns * UNIT, self._pace)

    def work_ns(self, duration_ns: int) -> int:
        """Return the work that is done in some time."""
        return _ns(self._pace * duration_ns)


def _time_for(ticks: int, pace: int) -> int:
    return (2 * ticks + pace) // (2 * pace)  # the nearest ns


def _ns(clock: int) -> int:
    return (clock + UNIT // 2) // UNIT
