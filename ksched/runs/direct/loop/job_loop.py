"""Replay a plain job table under job policies: jobs arrive, a plan starts them, and they end.

:meth:`JobLoop._advance` takes the instants in turn, for as long as the kernel has nothing else to do. A job is a row
of :mod:`.job_rows`. :class:`~ksched.cluster.scheduler.job_level.JobLevel` specifies when the policies are called.
"""

from __future__ import annotations

from array import array
from bisect import bisect_right
from collections.abc import Callable
from heapq import heappop, heappush
from typing import Any

import numpy as np
import pyarrow as pa

from ksched.cluster.priorities import PLAN_JOBS
from ksched.cluster.scheduler.dispatch import Dispatcher
from ksched.cluster.scheduler.job_level import MAX_PLANS
from ksched.cluster.scheduler.plan_trigger import CHECK, NOTHING, PLAN, Due
from ksched.framework import JobPlan
from ksched.framework.decide.evaluation import Rejected
from ksched.framework.jobs.capacity import Placement
from ksched.framework.jobs.columns import NEVER as NO_MORE
from ksched.framework.jobs.planner import AWAITS_TURN
from ksched.framework.jobs.states import ADMITTED
from ksched.runs.direct.loop.driver import TableDriver
from ksched.runs.direct.loop.job_rows import LoopJobs, TraceRow
from ksched.runs.direct.loop.placement import add_to_table
from ksched.runs.direct.loop.table_jobs import TablePod
from ksched.runs.direct.omitted import leave_table_loop
from ksched.runs.recording.columns import NEVER, numbers
from ksched.runs.recording.pod_log import FinalPods
from ksched.sim.kernel import MILLISECOND, Timer
from ksched.tables import PodView
from ksched.tables.arrays import Int64Array

_START = -1
"""Marks a start in the log of events. Any other number is that of a reason to wait."""


class JobLoop(TableDriver, Dispatcher):
    """Calls the job policies of the scheduler, and carries out their starts."""

    def begin(self) -> None:
        self._open_books()
        level = self._scheduler.jobs
        assert level is not None
        self._planner = level.planner
        self._confinement = level.confinement
        self._skips_plans = level.skips_plans
        self._trigger = level.trigger
        self._trigger.step = self._advance
        self._scheduler.state.dispatcher = self
        self._rows = LoopJobs(self._jobs, level.planner)
        self._listed: list[Any] = level.planner.store.rows
        self._mark_cycles()

        self._arrived = 0
        self._ends: list[tuple[int, int, Any]] = [(NO_MORE, 0, None)]
        """A heap of the times at which pods end, each with their job's id and row."""
        self._events = array("q")
        """The time, the row and the reason of each start and each wait."""
        self._nodes = array("i")
        """The node of each pod, in the order of the starts."""
        self._running: dict[str, TraceRow] = {}
        """By uid, the jobs of the pods whose speeds vary."""
        self._ledger.follow(self._repace)
        self._ended = 0
        self._reported = (0, 0, 0)
        self._wake_ns: int | None = None
        self._wakes = (0, 0)
        """The last millisecond in which a timer has asked for a plan, and how often."""
        self._is_stepped = False
        self._planner.reset_room()
        self._timer: Timer = self.kernel.call_at(self._rows.submit_ns[0], self._advance, priority=PLAN_JOBS)
        self._begin_samples()

    def _mark_cycles(self) -> None:
        """Mark the pods that something watches. They need a scheduling cycle even if a plan knows their nodes."""
        framework = self._framework
        first = self._rows.first_array[:-1]
        scoring = (*framework.at["preScore"], *framework.at["score"])
        is_watched = self.recorder.keeps_decisions or not all(plugin.is_shipped for plugin in scoring)
        is_watched |= any(template.reserves for template in self._jobs.templates)
        needs_cycle = np.full(self._jobs.pod_count, is_watched)
        if framework.effects is not None:
            needs_cycle |= framework.effects.are_sampled(self._jobs.tie_breaks)
        self._pod_needs_cycle = needs_cycle.data
        self._needs_pods = (np.logical_or.reduceat(needs_cycle, first) | (not self._processes.knows_ends)).data
        self._ends_at_once = (self._rows.shortest_ns == 0).data

    def watch(self, number: int, watcher: Callable[[TablePod], object]) -> None:
        super().watch(number, watcher)
        self._pod_needs_cycle[number] = True
        self._needs_pods[bisect_right(self._rows.first, number) - 1] = True

    def step(self) -> bool:
        self._is_stepped = True
        return super().step()

    # -- the loop -------------------------------------------------------------------------------------------

    def _advance(self) -> None:
        """End jobs, submit jobs and make plans, from this instant until another event of the kernel is due."""
        self._timer.cancel()
        kernel = self.kernel
        ends = self._ends
        submit_ns = self._rows.submit_ns
        submit = self._rows.submit
        may_change = self._planner.may_change
        repaced = self._rows.repaced
        due = self._take_requests()
        while True:
            now = kernel.now
            if ends[0][0] == now:
                self._finish_due(now)
                due = due or CHECK
            first_new = number = self._arrived
            while submit_ns[number] == now:
                submit(number)
                number += 1
                due = due or CHECK
            self._arrived = number
            if repaced:
                self._rows.follow_speeds(now)

            if due is PLAN or (due and (not self._skips_plans or may_change())):
                due = self._plan(now)
                if due:
                    continue
            elif number > first_new:
                for row in self._listed[first_new - number :]:
                    self._wait(row, now, 0)
            due = NOTHING

            time = submit_ns[number]
            # After the last arrival, each change may decide when the run ends.
            runs_on = time != NO_MORE and not self._is_stepped
            time = min(time, ends[0][0])
            if not (runs_on and kernel.skip_to(time)):
                break
        self._report()
        if time != NO_MORE:
            self._timer = kernel.call_at(time, self._advance, priority=PLAN_JOBS)

    def _take_requests(self) -> Due:
        """Return what a policy's timer or a signal has asked for."""
        due: Due = self._trigger.due
        self._trigger.rest()
        self._trigger.end_step()
        if due:
            millisecond = self.kernel.now // MILLISECOND
            self._wakes = millisecond, self._wakes[1] + 1 if millisecond == self._wakes[0] else 1
            if self._wakes[1] > MAX_PLANS // 2:
                leave_table_loop("a job policy keeps asking for plans")
        return due

    def _finish_due(self, now: int) -> None:
        ends = self._ends
        while ends[0][0] == now:
            row = heappop(ends)[2]
            if row.exits is None or len(row.exits[now]) == row.size:
                self._ended += row.size
                self._rows.finish(row)
            else:
                ended = row.exits.pop(now)
                self._ended += len(ended)
                self._rows.shrink(row, set(ended), now, self._processes.slowest_speed)

    def _expect_end(self, row: TraceRow, number: int, time: int) -> None:
        """Note when one pod of a job ends."""
        if row.exits is None:
            row.exits = {}
        if time not in row.exits:
            row.exits[time] = []
            heappush(self._ends, (time, row.id, row))
        row.exits[time].append(number)

    def _exited(self, pod: TablePod) -> None:
        self._repace(pod.uid)
        self._expect_end(self._running.pop(pod.uid), pod.number, self.kernel.now)
        if self._timer.time > self.kernel.now or not self._timer.pending:
            self._timer.cancel()
            self._timer = self.kernel.call_later(0, self._advance, priority=PLAN_JOBS)

    def _repace(self, uid: str) -> None:
        self._rows.repaced[self._running[uid]] = None

    def _plan(self, now: int) -> Due:
        """Ask the policies for a plan, carry it out, and return whether another is due."""
        planner = self._planner
        if self._is_stepped:  # an agent may pause the run within the plan
            self._report()
        plan = planner.call_policies(now)
        if plan.rejections:
            leave_table_loop("a job policy rejects a job")
        if planner.confirmed.follow(plan):  # the next plan makes a forgotten start for the policy
            return PLAN
        changes = plan.changes
        due = CHECK if plan.repeats and changes else NOTHING

        # No decision may rest on a guess of where an earlier job of this plan will land.
        if not plan.knows_nodes and plan.guesses.resolve():
            planner.repeat_plan(plan)
            due = PLAN
        else:
            for position, reason in planner.newly_waiting(plan):
                self._wait(self._listed[position], now, reason)
            if plan.wake_ns is not None or self._wake_ns is not None:
                self._wake_ns = plan.wake_ns
                self._trigger.wake_at(plan.wake_ns)

        if not changes:
            if planner.has_domains and (plan.refused or plan.blocked is not None) and self._ended == len(self._nodes):
                leave_table_loop("a job fits no topology domain of the idle cluster")
            return due
        if not plan.knows_nodes or self._has_to_place_pods(plan):
            return max(self._admit(plan, now), due)
        for position, change in changes.items():
            row = self._listed[position]
            self.recorder.count_bindings(row.pods)
            self._start(row, change.placement, now)
            self._rows.started.append(row)
        if planner.nodes.reads:  # which GPUs a pod gets depends on all earlier ones
            self._rows.show_pods()
        return due or (CHECK if self._ends[0][0] == now else NOTHING)

    def _has_to_place_pods(self, plan: JobPlan) -> bool:
        for position in plan.changes:
            number = self._listed[position].id
            # A job that ends at once frees its nodes for the next ones.
            if self._needs_pods[number] or (self._ends_at_once[number] and len(plan.changes) > 1):
                return True
        return False

    def _wait(self, row: TraceRow, now: int, reason: int) -> None:
        row.reported = reason
        self._planner.store.columns.update(row, "reported")
        self._events.fromlist([now, row.id, reason])

    def _start(self, row: TraceRow, placement: Placement, now: int) -> None:
        """Note a job's start, and schedule its end."""
        self._events.fromlist([now, row.id, _START])
        self._nodes.fromlist(placement.rows)
        run_ns = self._rows.run_ns[row.id]
        if run_ns >= 0:  # one entry stands for all its pods
            heappush(self._ends, (now + run_ns, row.id, row))
            self._rows.start(row, placement, now, 1.0)
        elif self._processes.knows_ends:
            pods = self._rows.numbers(row)
            for number, node in zip(pods, placement.rows, strict=True):
                self._expect_end(row, number, now + self._processes.duration_ns(number, node))
            self._rows.start(row, placement, now, self._processes.slowest_speed(pods))
        else:
            self._rows.start(row, placement, now, 1.0)
            self._start_processes(row, placement.rows)

    def _start_processes(self, row: TraceRow, nodes: list[int]) -> None:
        pods = self._rows.views(row)
        self._running.update((pod.uid, row) for pod in pods)
        self._processes.start(list(zip(pods, nodes, strict=True)))
        self._rows.repaced[row] = None
        self.kernel.catch_up(PLAN_JOBS)  # the next job sees the speeds of these pods and of their neighbours

    # -- starts that need the profile's plugins -------------------------------------------------------------

    def _admit(self, plan: JobPlan, now: int) -> Due:
        """Let the filters and scores place the jobs of a plan in turn, and return whether another plan is due."""
        planner = self._planner
        confinement = self._confinement
        if any(change.stops for change in plan.changes.values()):
            leave_table_loop("a job policy stops a job")
        planner.note_table()
        reserves = confinement.reserves(plan)
        starts = []
        for position, change in plan.changes.items():
            row = self._listed[position]
            is_pinned = position in plan.guesses.pinned
            starts.append(
                (row, change, confinement.begin(row.job, change, now, is_reserved=reserves, is_pinned=is_pinned))
            )

        due = NOTHING
        knows_nodes = plan.knows_nodes
        for row, change, start in starts:
            pods = self._rows.views(row)
            if not confinement.confine(row.job, start, pods):
                self._cancel_starts(reserves)
                due = PLAN
                break
            planner.store.states.move(row.job, ADMITTED)
            nodes = self._place(pods, change.placement.rows if knows_nodes else None)
            confinement.limits.clear()
            self._start(row, Placement(nodes, change.placement.shapes), now)
            row.is_shown = True
            if self._ends[0][0] == now:
                self._finish_due(now)
                knows_nodes = False
                due = CHECK
            self._rows.follow_speeds(now)
            if confinement.landed_elsewhere(start, [pod.uid for pod in pods]):
                due = CHECK  # other jobs may fit now
                if plan.guesses.is_provisional:
                    planner.reopen_rounds()
        planner.reset_room()
        return due

    def _cancel_starts(self, are_reserved: bool) -> None:
        if are_reserved:
            leave_table_loop("a job finds no place on its planned nodes")
        store = self._planner.store
        for job in list(store.states.starting):
            store.states.rest(job)
            store.changed[job.row] = None
        self._planner.reopen_rounds()

    def _place(self, pods: list[Any], known: list[int] | None) -> list[int]:
        """Bind the pods of a job, and return their nodes. Those that need no cycle take the ``known`` ones."""
        nodes = []
        chosen_devices = []
        for position, pod in enumerate(pods):
            devices = None
            if known is not None and not self._pod_needs_cycle[pod.number]:
                node = known[position]
                self.recorder.count_bindings(1)
                add_to_table(self._table, pod, node)
            else:
                choice = self._choose(pod)
                if isinstance(choice, Rejected):
                    leave_table_loop("a job that a plan has admitted finds no node")
                node = choice.row
                devices = self._reserve(pod, choice)
            nodes.append(node)
            chosen_devices.append(devices)
        for pod, node, devices in zip(pods, nodes, chosen_devices, strict=True):
            self._placer.bind(pod, node, devices)
        return nodes

    # -- what others see ------------------------------------------------------------------------------------

    def _report(self) -> None:
        """Bring the books up to date, and the node table too if the run is watched at each step."""
        counts = (self._rows.first[self._arrived], len(self._nodes), self._ended)
        submitted, started, ended = self._reported
        self._reported = counts
        self._books.count(counts[0] - submitted, counts[1] - started, counts[2] - ended)
        if submitted < counts[0]:
            self._submitted = self._jobs.plain.job.item(counts[0] - 1) + 1
            if counts[0] == self._jobs.pod_count:
                self._books.end.last_arrived()
        if self._is_stepped:
            self._rows.show_pods()

    def _sample(self) -> None:
        self._rows.show_pods()
        super()._sample()

    def next_change(self) -> int | None:
        room = self._planner.room
        return self._trigger.wake_time if room.fitting & room.wanted else None

    def waiting_pods(self) -> list[PodView]:
        return [pod for row in self._listed if row.waits for pod in self._rows.views(row)]

    # -- results --------------------------------------------------------------------------------------------

    def _results(self) -> FinalPods:
        jobs = self._jobs
        first = self._rows.first_array
        sizes = np.diff(first)
        times, rows, reasons = numbers(self._events).reshape(-1, 3).T
        is_start = reasons == _START
        started = rows[is_start]
        pods = np.arange(len(self._nodes)) + (first[started] - (sizes[started].cumsum() - sizes[started])).repeat(
            sizes[started]
        )
        if self._processes.knows_ends:
            self._processes.enter(pods, numbers(self._nodes), times[is_start].repeat(sizes[started]))
        runs = self._processes.finish()
        results = jobs.results(self._rows.first[self._arrived], runs, (runs.node != NEVER).astype(np.int64))

        waiting = [row for row in self._listed if row.waits]
        causes, cause = self._causes(rows, reasons, waiting)
        plugins, texts = zip(*causes, strict=True)
        events = {
            "t_us": times // 1000,
            "job": results.workloads.take(first[rows]),
            "pod": results.keys.take(first[rows]),
            "action": pa.array(["wait", "start"]).take(is_start.astype(np.int8)),
            "size": sizes[rows] * is_start,
            "plugin": pa.array(plugins).take(cause),
            "reason": pa.array([text or None for text in texts], pa.string()).take(cause),
        }
        held_back: dict[str, list[int]] = {}
        for row in waiting:
            plugin, text = self._planner.reason_to_wait(row.reported, [row.shape] * row.pods, row.pods)
            held_back.setdefault(f"{plugin}: {text}", []).extend(self._rows.numbers(row))
        return results._replace(job_events=pa.table(events), held_back=held_back)

    def _causes(
        self, rows: Int64Array, reasons: Int64Array, waiting: list[TraceRow]
    ) -> tuple[list[tuple[str, str]], Int64Array]:
        """List the policies and reasons of the events, and return the position of each event's among them."""
        planner = self._planner
        last = planner.policies[-1].name
        causes = [(last, ""), (last, AWAITS_TURN), *planner.reasons.values]
        # A job that has started would also have fitted in an empty cluster.
        default = np.ones(len(self._rows.first_array), dtype=np.int64)
        for row in waiting:
            default[row.id] = len(causes)
            causes.append(planner.reason_to_wait(0, [row.shape] * row.pods, row.pods))
        return causes, np.where(reasons == 0, default[rows], reasons + 1)
