"""A planner without a cluster. Its plans are never carried out, so that a test can make many from one state."""

from ksched.framework.jobs.planner import JobPlanner
from ksched.sim import SECOND
from ksched.tables import PodView
from tests.unit.framework.build import framework, table_of


def idle(self, plan, jobs, nodes):
    plan.suspend([])


def policy(name="Idle", plan_jobs=idle, **declares):
    return type(name, (), {"name": name, "plan_jobs": plan_jobs, **declares})


class Preemption:
    """A plan reads only whether the profile has a PostFilter plugin of this name."""

    name = "DefaultPreemption"

    def post_filter(self, cycle, pod, statuses, handle):
        raise AssertionError


class Bench:
    def __init__(self, machines, *plugins, policies=None):
        self.table, self.now = table_of(machines), 0
        self.framework = framework(self.table, *(policies or [policy()]), *plugins)
        self.planner = JobPlanner(self.framework)
        self.store, self.capacity = self.planner.store, self.planner.capacity

    def submit(self, *pods):
        """Add pods, which run if they name a node, and return the job of the last."""
        for pod in map(PodView, pods):
            job = self.store.add(pod, self.now)
            if pod.spec.node_name:
                self.bind(job, pod, pod.spec.node_name)
        return job

    def bind(self, job, pod, node):
        self.table.add_pod(pod, node)
        job.nodes[pod.uid], self.store.dirty[job] = node, None

    def end(self, job, *, interrupted=False, succeeded=False):
        for uid in job.nodes:
            self.table.remove_pod(uid)
        self.remove(*job.pods, interrupted=interrupted, succeeded=succeeded)

    def remove(self, *uids, interrupted, succeeded=False):
        for uid in uids:
            if succeeded:
                self.store.mark_succeeded(uid)
            self.store.remove(uid, interrupted=interrupted)

    def wait(self, seconds):
        self.store.sync(self.now)
        self.now += round(seconds * SECOND)

    def plan(self):
        return self.planner.plan(self.now)[0]

    def jobs(self):
        return self.planner.plan(self.now)[1]
