"""The timeline of one pod in a stored run: what each component did with it, and when.

The run is re-simulated up to the pod's end, with passive observers at the api-server, the scheduling queue, the
scheduler and the kubelets. Only the pod's own job needs those; the others stay on the direct path. Every decision is
checked against the stored one. If the run is not reproduced, the timeline comes from the stored tables.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import closing, suppress
from dataclasses import replace
from itertools import pairwise
from operator import itemgetter
from pathlib import Path
from typing import TYPE_CHECKING, Any

from ksched.cluster.apiserver.cacher import ADDED, DELETED, WatchEvent
from ksched.cluster.apiserver.selection import Selection
from ksched.cluster.kubelet import StartUp
from ksched.cluster.scheduler.job_reports import JobEvent
from ksched.common.encoding import printable
from ksched.common.garbage import rare_collections
from ksched.common.points import points_text
from ksched.errors import InputError
from ksched.experiments.inspection.recorded_choices import RecordedChoices, with_decisions
from ksched.experiments.inspection.reopen import RecordedRun, equals, find_pod, find_run
from ksched.experiments.inspection.same_run import ScheduleCheck
from ksched.experiments.inspection.specs import change_notes, check_experiment_exists, fallback_note, spec_of
from ksched.experiments.inspection.stored import LifeEvent, TableRow, describe_decision, outcome_event, stored_life
from ksched.framework import ClusterEvent, Decision, SchedulingQueue
from ksched.framework.queue import Place
from ksched.objects import KubeObject, Pod
from ksched.runs.route import NOT_TRIED, ReplayRoute
from ksched.runs.run_spec import RunSpec
from ksched.runs.simulation import Simulation, setup_of
from ksched.tables import PodView

if TYPE_CHECKING:
    import pandas as pd

_ENDS = ("t_finished_us", "t_end_us", "t_deleted_us")
_TIMES = ("t_create_us", "t_scheduled_us", "t_running_us", *_ENDS)
_UNINTERRUPTED = ("scheduled", "unschedulable", "pending")
_NO_ATTEMPTS = "Scheduling attempts are not shown, because the run stored none (decisions: none)."
_AFTERMATH_US = 1_000_000
"""How long to simulate after the last recorded change, to see its consequences, such as a finalizer's removal."""


class Life:
    """The events of ``pod`` in the run named ``run``; printing it shows the timeline.

    ``table`` is a DataFrame with a row per event: ``t_us`` (virtual time in us), ``component`` (api-server, queue,
    scheduler, kubelet or outcome) and ``event``. ``notes`` say if it comes from the stored tables.
    """

    def __init__(self, pod: str, run: str, rows: Iterable[LifeEvent], notes: tuple[str, ...] = ()) -> None:
        import pandas as pd

        self.pod = pod
        self.run = run
        self.notes = notes
        self.table: pd.DataFrame = pd.DataFrame(list(rows), columns=["t_us", "component", "event"])

    def __repr__(self) -> str:
        return printable(self.text())

    def text(self, limit: int | None = None) -> str:
        """Format one line per event, omitting the middle if there are more than ``limit``."""
        times = self.table["t_us"]
        # As many decimals as the times need, in steps of three.
        decimals = next(digits for digits in (0, 3, 6) if not (times % 10 ** (6 - digits)).any())
        seconds = [f"{t / 1e6:.{decimals}f} s" for t in times]
        width = max(map(len, seconds), default=0)
        lines = [
            f"{time:>{width}}  {component:<10}  {event}"
            for time, component, event in zip(seconds, self.table["component"], self.table["event"], strict=True)
        ]
        if limit is not None and len(lines) > limit:
            cut = limit // 2
            left_out = f"{'...':>{width}}  {len(lines) - limit} more lines (--limit {len(lines)})"
            lines[limit - cut : len(lines) - cut] = [left_out]
        return "\n".join([f"{self.pod} in {self.run}", *self.notes, *lines])


def life(
    results: Path | str,
    pod: str,
    run: str | None = None,
    *,
    only: Iterable[str] = (),
    experiment: Path | str | None = None,
    data: Path | str | None = None,
    run_code: bool | None = None,
    **axes: Any,
) -> Life:
    """Build the timeline of one pod of a stored run, from its creation to its end.

    If re-simulation does not reproduce the run, the stored tables give a shorter timeline, and ``notes`` say so.

    Args:
        results: A result directory, or the folder of one run.
        pod: A pod's name, by default in "default"; or a job's, for its pod that was placed last.
        run: A run ID, or a prefix of one.
        only: Run selectors of the form ``axis=value``.
        experiment: The experiment file, if it was moved.
        data: The folder of public traces, if it was moved.
        run_code: Whether to run the code that the results name, as in :func:`ksched.open_results`.
        **axes: Run selectors by axis. The seed defaults to the first.

    Returns:
        Writes at the api-server, moves in the scheduling queue with their causes, scheduling attempts and the
        kubelet's work.

    Raises:
        InputError: There is no such run, pod or job.

    Examples:
        >>> print(ksched.life("results/example", "inference-00", policy="pack"))
        default/inference-00-t8zl4 in policy=pack ...
           0 s  api-server  created by Job inference-00
           0 s  queue       active: new
           0 s  scheduler   attempt 1: t4-0 with 100 points, 3 of 6 nodes feasible
        ...
    """
    found = find_run(results, run, only=only, axes=axes, run_code=run_code)
    check_experiment_exists(experiment)
    key, others = find_pod(found, pod)
    pods = found.rows("pods", equals("pod", key))
    try:
        spec = spec_of(found, experiment=experiment, data=data)
        events, notes = _life_on_route(found, spec, pods), change_notes(found, spec)
    except InputError as error:
        events = stored_life(found, pods)
        notes = (fallback_note(error), *([_NO_ATTEMPTS] if found.omits_decisions else []))
    return Life(key, f"{found.label} (run {found.run_id})", events, (*others, *notes))


def _life_on_route(run: RecordedRun, spec: RunSpec, pods: Sequence[TableRow]) -> list[LifeEvent]:
    """Keep all other jobs on the direct path, if the pod was never interrupted and that reproduces the run."""
    route = ReplayRoute()
    if len(pods) == 1 and pods[0]["outcome"] in _UNINTERRUPTED:
        with suppress(InputError):
            return route.follow(lambda: _simulated_life(run, spec, pods, route))
    route.not_direct = NOT_TRIED
    return _simulated_life(run, spec, pods, route)


def _last_event_us(pod: TableRow, run_end_us: int) -> int:
    """Return the time after which nothing more happens to a pod."""
    recorded_us: int = max(pod[column] for column in _TIMES if pod.get(column) is not None)
    if pod["t_scheduled_us"] is None and pod["t_deleted_us"] is None:
        return max(recorded_us, run_end_us)
    if any(pod.get(column) is not None for column in _ENDS):
        return recorded_us + _AFTERMATH_US
    # It runs until the end, and may stall or restart without a recorded time.
    return max(recorded_us + _AFTERMATH_US, run_end_us)


def _simulated_life(run: RecordedRun, spec: RunSpec, pods: Sequence[TableRow], route: ReplayRoute) -> list[LifeEvent]:
    """Re-simulate up to the end of ``pods``. Raises InputError if decisions or the pods' times differ by then."""
    times = {pod[column] for pod in pods for column in _TIMES if pod.get(column) is not None}
    run_end_us = run.facts["t_end_us"]
    end_us = max(_last_event_us(pod, run_end_us) for pod in pods)
    choices = RecordedChoices.of(run)
    checked = 0
    stop_us = end_us - choices.offset_us

    def check(decision: Decision) -> None:
        if decision.time_ns // 1000 <= stop_us and not run.omits_decisions:
            choices.check(simulation.recorder.decisions.attempts - 1, decision)

    with rare_collections():
        recording = with_decisions(spec)
        simulation = Simulation.on(route, recording, replace(setup_of(recording), followed_job=pods[0]["workload"]))
        check_schedule = ScheduleCheck(run, simulation, stop_us) if run.omits_decisions else None
        with closing(simulation.cluster) as cluster, simulation.resumed():
            for scheduler in cluster.schedulers:
                scheduler.on_decision.append(check)
            for retries in simulation.retry_in_bulk():
                retries.exempt = pods[0]["pod"]
            observer = _Observer(simulation, pods[0]["pod"])
            while simulation.step() and cluster.kernel.now // 1000 <= stop_us:
                checked = simulation.recorder.decisions.attempts
                if check_schedule is not None:
                    check_schedule()
            if check_schedule is not None:
                check_schedule(is_over=True)
    events = [(time + choices.offset_us, who, what) for time, who, what in observer.rows if time <= stop_us]
    if spec.run_id != run.run_id:
        if (skipped := choices.at(checked)) is not None and skipped.t_us < end_us:
            raise choices.mismatch(checked, f"nothing, recorded {skipped}")
        if missing := times - {event[0] for event in events}:
            raise InputError(f"the pod's recorded change at {min(missing) / 1e6:g} s is not reproduced")
    # The api-server shows that a pod was evicted, but not on whose behalf.
    events += [outcome_event(pod, run_end_us) for pod in pods if pod["outcome"] == "evicted"]
    return sorted(events, key=itemgetter(0))


class _Observer:
    """Records the events of the pods named ``key``."""

    def __init__(self, simulation: Simulation, key: str) -> None:
        self.rows: list[tuple[int, str, str]] = []
        self._key = key
        self._uid = ""
        self._place: Place | None = None
        self._last: dict[str, str] = {}
        self._is_stalled = False
        self._cluster = simulation.cluster
        self._schedulers = simulation.cluster.schedulers
        self._events = {
            plugin: tuple(registered)
            for framework in simulation.scheduler.frameworks.values()
            for plugin, registered in framework.events().items()
        }
        namespace, _, name = key.partition("/")
        selection = Selection(Pod, namespace, field_selector=f"metadata.name={name}")
        for scheduler in self._schedulers:
            self._observe_queue(scheduler.queue)
            if scheduler.jobs is not None:
                scheduler.jobs.reports.on_event.append(self._job_decided)
            # First, because a driver may delete the pod in answer to the decision.
            scheduler.on_decision.insert(0, self._decided)
        self._cluster.api.observe(Pod, self._written, selection)
        self._cluster.kubelets.on_event.append(self._kubelet_event)
        self._cluster.kubelets.on_start_up.append(self._started_up)
        if self._cluster.processes.work is not None:
            self._cluster.processes.work.on_speed.append(self._speed_set)

    def _note(self, component: str, event: str) -> None:
        self.rows.append((self._cluster.kernel.now // 1000, component, event))

    # -- the api-server -------------------------------------------------------------------------------------

    def _written(self, event: WatchEvent) -> None:
        pod: Pod = event.object
        if event.type == DELETED:
            self._note("api-server", "deleted")
            return
        now = dict(_state(pod))
        if event.type == ADDED:
            self._uid, self._place = pod.metadata.uid or "", None
            owner = pod.metadata.controller
            self._note("api-server", f"created by {owner.kind} {owner.name}" if owner else "created")
        else:
            self._note("api-server", _difference(self._last, now) or "updated")
        self._last = now

    # -- the scheduler --------------------------------------------------------------------------------------

    def _job_decided(self, event: JobEvent) -> None:
        if any(pod.key == self._key for pod in event.pods):
            self._note("job policy", describe_decision(*event[:5]))

    def _observe_queue(self, queue: SchedulingQueue) -> None:
        """Record the pod's sub-queue after every call that can move it."""
        for name in ("add", "requeue", "update", "activate", "move", "flush"):
            setattr(queue, name, self._looking_after(name, getattr(queue, name)))

    def _looking_after(self, name: str, method: Callable[..., Any]) -> Callable[..., Any]:
        def call(*args: Any, **options: Any) -> Any:
            result = method(*args, **options)
            queued = next((found for each in self._schedulers if (found := each.queue.find(self._uid))), None)
            place = None if queued is None else queued.place
            if place is not self._place:
                before, self._place = self._place, place
                if queued is not None and place not in (None, Place.IN_FLIGHT):
                    why = self._why(name, args, options, before, queued.plugins)
                    self._note("queue", f"{place.value}: {why}")
            return result

        return call

    def _why(
        self, call: str, args: tuple[Any, ...], options: dict[str, Any], before: Place | None, plugins: frozenset[str]
    ) -> str:
        names = ", ".join(sorted(plugins))
        if self._place is Place.GATED:
            return f"held by {names}"
        if call == "move":
            event: ClusterEvent = args[0]
            changed: KubeObject | None = options.get("new") or options.get("old")
            subject = "" if changed is None else f" of {changed.key}"
            return f"{event.label}{subject} may help {self._helped(event, plugins)}"
        if call == "flush":
            return "back-off is over" if before is Place.BACKOFF else "no event for five minutes"
        if call == "requeue":
            if self._place is Place.UNSCHEDULABLE:
                return f"rejected by {names}"
            return "an event occurred during the attempt" if plugins else "retry after an error"
        return {"add": "new", "update": "the pod changed", "activate": "activated by a plugin"}[call]

    def _helped(self, event: ClusterEvent, plugins: frozenset[str]) -> str:
        """Select the plugins that rejected the pod and registered for this event."""
        waiting = [
            plugin
            for plugin in sorted(plugins)
            if plugin not in self._events or any(each.event.matches(event) for each in self._events[plugin])
        ]
        return ", ".join(waiting or sorted(plugins))

    def _decided(self, decision: Decision) -> None:
        if self._key in decision.victims:
            self._note("scheduler", f"to be evicted from {decision.nominated_node} for {decision.pod.key}")
        if decision.pod.key != self._key:
            return
        attempt = f"attempt {decision.attempt}"
        if decision.node is None:
            self._note("scheduler", f"{attempt}: {decision.message()}")
            if decision.nominated_node:
                self._note("scheduler", f"preempts {', '.join(decision.victims)} on {decision.nominated_node}")
            return
        among = f"{decision.feasible} of {decision.nodes} nodes feasible"
        if decision.evaluated == 1 < decision.nodes:
            among = "the only node evaluated"
        score = "" if decision.score is None else f" with {points_text(decision.score)} points"
        self._note("scheduler", f"{attempt}: {decision.node}{score}, {among}")
        if any(pod.uid == self._uid for scheduler in self._schedulers for pod in scheduler.waiting_pods()):
            self._note("scheduler", "held by Permit")

    # -- the kubelet ----------------------------------------------------------------------------------------

    def _kubelet_event(self, pod: Pod, kind: str, reason: str, message: str) -> None:
        if pod.key == self._key:
            self._note("kubelet", f"{reason}: {message}")

    def _speed_set(self, pod: PodView, node: str, speed: float) -> None:
        if pod.key == self._key and self._is_stalled != (speed == 0):
            self._is_stalled = speed == 0
            self._note("kubelet", "stalled: its speed is 0" if self._is_stalled else f"continues at speed {speed:g}")

    def _started_up(self, pod: Pod, times: StartUp) -> None:
        """Record the steps of the pod's start that took time."""
        names = ("sandbox", "images", "containers")
        parts = [(name, end - begin) for name, (begin, end) in zip(names, pairwise(times), strict=True) if end > begin]
        if pod.key == self._key and parts:
            self._note("kubelet", "start-up took " + ", ".join(f"{ns / 1e6:g} ms for {name}" for name, ns in parts))


def _difference(before: dict[str, str], now: dict[str, str]) -> str:
    """Describe changed fields, grouped by new value: "Ready, ContainersReady: True\"."""
    changed: dict[str, list[str]] = {}
    for name in {**now, **before}:
        if before.get(name) != now.get(name):
            changed.setdefault(now.get(name, "none"), []).append(name)
    return "; ".join(f"{', '.join(names)}: {value}" for value, names in changed.items())


def _state(pod: Pod) -> Iterator[tuple[str, str]]:
    """Summarize a pod's mutable fields as short texts, by name."""
    meta, status = pod.metadata, pod.status
    yield from ((name, value) for name, value in (("node", pod.spec.node_name), ("phase", status.phase)) if value)
    if status.reason:
        yield "reason", f"{status.reason} ({status.message})" if status.message else status.reason
    if status.nominated_node_name:
        yield "nominated node", status.nominated_node_name
    for condition in status.conditions:
        yield (
            condition.type or "",
            f"{condition.status} ({condition.reason})" if condition.reason else f"{condition.status}",
        )
    for container in status.container_statuses:
        if container.restart_count:
            yield f"restarts of {container.name}", str(container.restart_count)
        if container.state is not None and container.state.terminated is not None:
            yield f"exit code of {container.name}", str(container.state.terminated.exit_code)
    if meta.deletion_timestamp is not None:
        yield "deletion", f"requested with {meta.deletion_grace_period_seconds or 0} s grace"
    if pod.spec.scheduling_gates:
        yield "scheduling gates", " ".join([gate.name or "" for gate in pod.spec.scheduling_gates])
    if meta.finalizers:
        yield "finalizers", " ".join(meta.finalizers)
    yield from ((f"label {key}", value) for key, value in meta.labels.items())
    yield from ((f"annotation {key}", value) for key, value in meta.annotations.items())
