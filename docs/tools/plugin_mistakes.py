"""Plugins that break the plugin contract, each in one way; docs/reference/plugin-errors.md is made of them.

A docstring starts with the check that detects the mistake and an excerpt of its message, followed by the fix.
The check is a contract clause, "named" (a load error) or "warning".
"""

from typing import Any, ClassVar

import numpy as np
from pydantic import BaseModel

from ksched.framework import DefaultNormalizer


class Misspelt:
    """named: implements no extension point"""

    name = "Misspelt"

    def prefilter(self, cycle, pod):
        return None


class WithoutCycle:
    """named: takes (self, pod, nodes), but is called with"""

    name = "WithoutCycle"

    def score(self, pod, nodes):
        return np.full(len(nodes), 50)


class HalfMisspelt:
    """named: is never called; did you mean

    Helper methods that the class calls may have any other name than a hook's.
    """

    name = "HalfMisspelt"

    def filter(self, cycle, pod, nodes):
        return nodes.free("cpu") >= pod.request("cpu")

    def scores(self, cycle, pod, nodes):
        return np.full(len(nodes), 50)


class British:
    """named: is never used; did you mean

    Check the spelling of `normalizer`, `node_local` and `Args`.
    """

    name = "British"
    normaliser = DefaultNormalizer()

    def score(self, cycle, pod, nodes):
        return nodes.allocatable("cpu")


class Typo:
    """answers: raised AttributeError"""

    name = "Typo"

    def score(self, cycle, pod, nodes):
        return nodes.frei("cpu")


class OneNumber:
    """answers: score returned int64

    `max`, `sum` and `len` reduce an array to a scalar.
    """

    name = "OneNumber"

    def score(self, cycle, pod, nodes):
        return nodes.free("cpu").max()


class Amounts:
    """answers: filter's keep mask is int64"""

    name = "Amounts"

    def filter(self, cycle, pod, nodes):
        return nodes.free("cpu") - pod.request("cpu")


class Writes:
    """answers: output array is read-only

    The arrays are shared with the scheduler. Write `taken = taken + 1`, because `taken += 1` modifies in place.
    """

    name = "Writes"

    def filter(self, cycle, pod, nodes):
        taken = nodes.requested("cpu")
        taken += pod.request("cpu")
        return {"cpu is scarce": taken > nodes.allocatable("cpu")}


class Clock:
    """answers: is node_local but reads cycle.now"""

    name = "Clock"
    node_local = True

    def score(self, cycle, pod, nodes):
        return np.full(len(nodes), cycle.now % 100)


class Negative:
    """in_range: expected a finite number from 0 to 100

    Beside other scores, a plugin without a normaliser needs this range too.
    """

    name = "Negative"
    normalizer = DefaultNormalizer()

    def score(self, cycle, pod, nodes):
        return nodes.free("cpu") - 4000


class NothingByNothing:
    """in_range: is nan, expected a finite number"""

    name = "NothingByNothing"

    def score(self, cycle, pod, nodes):
        return 100 * nodes.devices.milli_free / nodes.devices.capacity


class NoSuchResource:
    """resource_names: did you mean "memory"?

    An unknown resource reads as 0 on every node. Unknown labels and extended resources, such as `example.com/fpga`,
    only cause a warning, because other clusters may have them.
    """

    name = "NoSuchResource"

    def filter(self, cycle, pod, nodes):
        return nodes.free("memroy") >= pod.request("memory")


class Largest:
    """zero_nodes: zero-size array

    Use `max(initial=0)`.
    """

    name = "Largest"

    def filter(self, cycle, pod, nodes):
        return nodes.allocatable("cpu") == nodes.allocatable("cpu").max()


class Dice:
    """same_twice: twice in a row it returns different results

    Use `cycle.random` or `cycle.rng`, so that runs are reproducible. Side effects in `score`, such as counting calls,
    cause the same error.
    """

    name = "Dice"

    def score(self, cycle, pod, nodes):
        return np.random.default_rng().integers(0, 100, len(nodes))


class FirstRow:
    """permutation: when the nodes come in another order

    The rounding errors of float32 pass this check.
    """

    name = "FirstRow"

    def score(self, cycle, pod, nodes):
        return np.where(np.arange(len(nodes)) == 0, 100, 0)


class Best:
    """subset: when only some of the nodes are shown

    A node-local plugin receives only the changed nodes, so it cannot compare nodes. Return raw values and use a
    normaliser, or remove `node_local = True`.
    """

    name = "Best"
    node_local = True

    def score(self, cycle, pod, nodes):
        free = nodes.free("cpu")
        return np.where(free == free.max(initial=0), 100, 0)


class BackDoor:
    """cached: when results are kept over the event

    Use the public accessors of `nodes`. The cache tracks only those reads for invalidation.
    """

    name = "BackDoor"
    node_local = True

    def score(self, cycle, pod, nodes):
        return np.full(len(nodes), sum(1 for _ in nodes._table.pods()) % 100)


class ForgetsMemory:
    """signature: let it return all that decides

    Pods with equal signatures share cached results. Return everything that the result depends on, here
    `(pod.request("cpu"), pod.request("memory"))`, or remove the method.
    """

    name = "ForgetsMemory"
    node_local = True

    def signature(self, pod):
        return pod.request("cpu")

    def filter(self, cycle, pod, nodes):
        return {"no memory": nodes.free("memory") < pod.request("memory")}


class Marks:
    """no_mutation: it changes the pod it is shown

    Pods are shared and must not be modified. Pass data between methods in `cycle.state`.
    """

    name = "Marks"

    def filter(self, cycle, pod, nodes):
        pod.labels["seen"] = "yes"


class Shared:
    """no_memory: that outlives a run and leaks into the next one

    Class attributes are shared by all runs in a process. Create state in `__init__`: each run has its own instance.
    """

    name = "Shared"
    seen: ClassVar[dict[str, int]] = {}

    def filter(self, cycle, pod, nodes):
        self.seen[pod.uid] = len(nodes)


class Remembers:
    """no_memory: although it is node_local

    Caching skips calls to a node-local plugin. Remove `node_local = True`, and update state in `reserve`.
    """

    name = "Remembers"
    node_local = True

    def __init__(self):
        self.asked = {}

    def filter(self, cycle, pod, nodes):
        for name in nodes.names.tolist():
            self.asked[name] = True


class ForgetsToAdd:
    """added_and_removed: after add_pod its filter differs

    Preemption simulates adding and removing pods, so `add_pod` and `remove_pod` must update `cycle.state`. Without both
    methods, `pre_filter` is called again instead.
    """

    name = "ForgetsToAdd"

    def pre_filter(self, cycle, pod):
        nodes = cycle.cluster
        cycle.state[self.name] = dict(zip(nodes.names.tolist(), nodes.requested("pods").tolist(), strict=True))

    def add_pod(self, cycle, pod, other, node_name):
        return None

    def remove_pod(self, cycle, pod, other, node_name):
        cycle.state[self.name][node_name] -= 1

    def filter(self, cycle, pod, nodes):
        counts = cycle.state[self.name]
        return {"crowded": np.array([counts[name] >= 3 for name in nodes.names.tolist()], dtype=bool)}


class UnreservesOnce:
    """reserve_returns: unreserve raises KeyError

    It may also be called for a pod that was never reserved. Write `pop(pod.uid, None)`.
    """

    name = "UnreservesOnce"

    def __init__(self):
        self.node_of = {}

    def reserve(self, cycle, pod, node_name):
        self.node_of[pod.uid] = node_name

    def unreserve(self, cycle, pod, node_name):
        del self.node_of[pod.uid]


class SaysYes:
    """queueing: pre_enqueue returned bool"""

    name = "SaysYes"

    def pre_enqueue(self, pod):
        return True


class NodeNames:
    """plans: place returned"""

    name = "NodeNames"

    def place(self, cycle, pods, nodes):
        return [nodes.names[0] for _ in pods.pods]


class LooseArgs(BaseModel):
    weight: int = 1


class TakesAnything:
    """arguments: Args accept unknown keys"""

    name = "TakesAnything"
    Args = LooseArgs

    def __init__(self, args):
        self.weight = args.weight

    def score(self, cycle, pod, nodes):
        return np.full(len(nodes), self.weight)


class KeepsAFunction:
    """pickling: it cannot be pickled

    Plugins are copied for worker processes and what-if queries. Use a method instead of a `lambda`, and do not keep
    files open.
    """

    name = "KeepsAFunction"

    def __init__(self):
        self.enough = lambda free: free > 0

    def filter(self, cycle, pod, nodes):
        return self.enough(nodes.free("cpu"))


class RunsEverything:
    """job_plans: cannot run as planned"""

    name = "RunsEverything"

    def plan_jobs(self, plan, jobs, nodes):
        for row in np.flatnonzero(plan.waiting):
            plan.run(row)


class PerPod:
    """scaling: expected True or False"""

    name = "PerPod"

    def accept_consolidation(self, proposal, nodes):
        return proposal.running_s > 600


class AsInManifests:
    """requests: set_requests"""

    name = "AsInManifests"

    def set_requests(self, pod):
        return {"cpu": "500m"}


class Opposite:
    """warning: rejects an empty node and lets a full one pass"""

    name = "Opposite"

    def filter(self, cycle, pod, nodes):
        return nodes.free("cpu") < pod.request("cpu")


class NeverForgets:
    """warning: reserve remembers something"""

    name = "NeverForgets"

    def __init__(self):
        self.placed = set()

    def reserve(self, cycle, pod, node_name):
        self.placed.add(pod.uid)


MISTAKES: tuple[type[Any], ...] = tuple(
    value
    for value in list(vars().values())
    if isinstance(value, type) and value.__module__ == __name__ and "name" in vars(value)
)
"""In the order of the page."""
