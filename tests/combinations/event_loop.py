"""A simulator of four queue policies, written from the manual's definitions. It shares no code with ksched.

Estimates are exact, a suspension costs nothing, and a gang has the speed of its slowest pod. Numbers are fractions,
so that events coincide exactly.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from fractions import Fraction
from itertools import combinations_with_replacement


@dataclass(frozen=True)
class Node:
    cores: int
    speed: Fraction


@dataclass(eq=False)
class Job:
    name: str
    submit: int
    work: Fraction
    """The seconds that it still needs at speed 1."""
    pods: int
    cores: int
    """Of each pod."""
    runs: list[tuple[Fraction, Fraction]] = field(default_factory=list)
    """When it started and stopped."""


class EventLoop:
    """Pods get the first nodes that hold them.

    The definitions leave open which of the allowed nodes a backfilled gang gets, or a job in a plan with suspensions.
    There, ``preferred(job, time)`` may name them. It is ignored if they are not allowed.
    """

    def __init__(self, nodes, slowdown=0, preferred=lambda job, time: None):
        self.nodes = nodes
        self.slowdown = slowdown
        self.preferred = preferred
        self.now = Fraction(0)
        self.running = {}  # the node of each pod, by job

    def run(self, jobs, policy):
        """Fill in the ``runs`` of jobs that are given in order of submission."""
        started = {}
        while unfinished := [job for job in jobs if job.work]:
            before = dict(self.running)
            getattr(self, policy)([job for job in unfinished if job.submit <= self.now])
            for job in unfinished:
                if job in before and before[job] != self.running.get(job):
                    job.runs.append((started.pop(job), self.now))
                if job in self.running:
                    started.setdefault(job, self.now)

            speeds = {job: self.speed(job) for job in self.running}
            ends = [job.work / speed for job, speed in speeds.items()]
            step = min(ends + [job.submit - self.now for job in jobs if job.submit > self.now])
            self.now += step
            for job, speed in speeds.items():
                job.work -= step * speed
                if not job.work:
                    job.runs.append((started.pop(job), self.now))
                    del self.running[job]

    def speed(self, job):
        """Each pod takes longer in proportion to the share of its node that all other pods request."""
        speeds = []
        for number in self.running[job]:
            node = self.nodes[number]
            others = self.used(number, self.running) - job.cores
            speeds.append(node.speed / (1 + self.slowdown * Fraction(others, node.cores)))
        return min(speeds)

    def used(self, number, running):
        return sum(job.cores * nodes.count(number) for job, nodes in running.items())

    def placements(self, job, running):
        """List all ways to place a job beside others, the first nodes first."""
        free = [node.cores - self.used(number, running) for number, node in enumerate(self.nodes)]
        choices = combinations_with_replacement(range(len(free)), job.pods)
        return [nodes for nodes in choices if all(job.cores * nodes.count(at) <= free[at] for at in nodes)]

    def start(self, job, allowed, is_open=False):
        """Start a job on one of the allowed placements, and return whether there is one."""
        if not allowed:
            return False
        preferred = self.preferred(job, self.now)
        self.running[job] = preferred if is_open and preferred in allowed else allowed[0]
        return True

    def fcfs(self, jobs):
        """Start jobs in order until one does not fit. Return that one and the later ones."""
        queue = [job for job in jobs if job not in self.running]
        while queue and self.start(queue[0], self.placements(queue[0], self.running)):
            del queue[0]
        return queue

    def sjf(self, jobs):
        """Start each job that fits, the shortest first."""
        for job in sorted(jobs, key=lambda job: job.work):
            if job not in self.running:
                self.start(job, self.placements(job, self.running))

    def easy(self, jobs):
        """After FCFS, start each job with which the head of the queue can still start when it could now."""
        queue = self.fcfs(jobs)
        for job in queue[1:]:
            ends = {other: other.work / self.speed(other) for other in self.running}
            for wait in sorted(ends.values()):
                staying = {other: nodes for other, nodes in self.running.items() if ends[other] > wait}
                if self.placements(queue[0], staying):
                    break
            allowed = []
            for nodes in self.placements(job, self.running):
                run_time = job.work / min(self.nodes[at].speed for at in nodes)  # estimates hold without neighbours
                if run_time <= wait or self.placements(queue[0], staying | {job: nodes}):
                    allowed.append(nodes)
            self.start(job, allowed, is_open=job.pods > 1)

    def srtf(self, jobs):
        """Give each job its turn, the one with the least work first. A running job wins a tie."""
        before = dict(self.running)
        order = sorted(jobs, key=lambda job: (job.work, job not in before))
        for position, job in enumerate(order):
            if job in self.running:
                continue
            if job in before and before[job] in self.placements(job, self.running):
                self.running[job] = before[job]  # a victim whose place is free after all
                continue
            for victim in self.victims(job, order[position + 1 :]):
                del self.running[victim]
            self.start(job, self.placements(job, self.running), is_open=True)

    def victims(self, job, lower):
        """Take the lowest-ranked jobs until a job fits, and spare those that it turns out not to need."""
        staying = dict(self.running)
        taken = []
        for other in reversed(lower):
            if other in staying and not self.placements(job, staying):
                taken.append(other)
                del staying[other]
        if not self.placements(job, staying):
            return []
        for other in reversed(taken):
            if self.placements(job, staying | {other: self.running[other]}):
                staying[other] = self.running[other]
        return [other for other in taken if other not in staying]
