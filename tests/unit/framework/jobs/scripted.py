"""A cluster whose job policy is a function, so that a test can call a plan as a policy does."""

from ksched.sim import SECOND
from ksched.testing import Cluster, make_node, make_pod


def nodes(*cpus, **keys):
    return [make_node(f"n{number}", cpu=cpu, **keys) for number, cpu in enumerate(cpus)]


def gang(name, *cpus, least=None, on=(), **keys):
    """Build a pod for each CPU request; ``on`` are the nodes on which they already run."""
    annotations = {"ksched.dev/gang": name, "ksched.dev/gang-min": str(least or len(cpus))}
    return [
        make_pod(f"{name}-{number}", cpu=cpu, annotations=annotations, node_name=on[number] if on else None, **keys)
        for number, cpu in enumerate(cpus)
    ]


class Scripted:
    """A cluster in which nothing starts unless a function given to :meth:`ask` plans it.

    The policy's class has the attributes that it ``declares``. If it ``returns``, the function's result is its sizes.
    """

    def __init__(self, machines, *running, declares=None, returns=False, **keys):
        self._question, self._answers = None, []

        def plan_jobs(_, plan, jobs, nodes):
            question, self._question = self._question, None
            if question:
                self._answers.append(question(plan, jobs))
            return self._answers[-1] if question and returns else None

        policy = type("Script", (), {"name": "Script", "plan_jobs": plan_jobs, **(declares or {})})
        self.cluster = Cluster(machines, plugins=[*keys.pop("plugins", ()), policy], **keys)
        self.cluster.apply(running)
        self.wait(1)

    def wait(self, seconds):
        self.cluster.run(self.cluster.kernel.now + seconds * SECOND)

    def ask(self, question, *pods):
        """Submit pods, let a second pass, and return ``question(plan, jobs)`` of the plan that they cause."""
        self._question = question
        self.cluster.apply(pods)
        self.wait(1)
        return self._answers.pop()

    def placed(self):
        """Return the node of each pod that has one and is not being deleted."""
        pods = (pod for pod in self.cluster.pods().values() if not pod.metadata.deletion_timestamp)
        return {pod.metadata.name: pod.spec.node_name for pod in pods if pod.spec.node_name}


def pod(name, cpu=1, on=None, **keys):
    return make_pod(name, cpu=cpu, node_name=on, **keys)
