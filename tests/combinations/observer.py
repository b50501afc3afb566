"""Compare what a plugin is shown with the cluster: ``python -m tests.combinations.views 0:1000``.

In the full model, the truth is the api-server's objects plus the pods that the scheduler has assumed. If its watches
can lag, it is the objects that they have delivered. The direct path has no such objects, so there the plugin has to be
shown what it was shown in the full model.
"""

from __future__ import annotations

import builtins
from collections import Counter
from contextlib import contextmanager
from unittest.mock import patch

from ksched.cluster.scheduler.scheduler import Scheduler
from ksched.experiments import load_experiment
from ksched.experiments.plan import make_plan
from ksched.objects import allocatable_amounts, pod_requests
from ksched.objects.gpu import device_indices, gpu_request

from .paths import run

_BINDING_HOOKS = ("reserve", "unreserve", "permit", "pre_bind", "post_bind")
HOOKS = {
    "pre_enqueue": "pod",
    "pre_filter": "cycle, pod",
    "filter": "cycle, pod, nodes",
    "post_filter": "cycle, pod, helper",
    "pre_score": "cycle, pod, nodes",
    "score": "cycle, pod, nodes",
    **dict.fromkeys(_BINDING_HOOKS, "cycle, pod, node_name"),
    "pod_gone": "pod, now",
    "pod_ended": "pod, node_name, phase",
}
_RESULTS = {"score": "np.zeros(len(nodes))", "post_filter": "Status.unschedulable()"}
_ALL_CALLS = 30
_LATER_CALLS = 37
"""After the first calls of a hook, only one in so many is checked, since a backlog makes thousands."""


def plugin_source(hooks):
    """Write a plugin that decides nothing. A run copies its module, so it reports through a built-in name."""
    text = "import builtins\nimport numpy as np\nfrom ksched.framework import Status\n\n"
    text += "class Observer:\n    name = 'Observer'\n    job_stage = 'admit'\n"
    for hook in dict.fromkeys([*hooks, "reserve"] if set(hooks) <= {"pre_score", "score"} else hooks):
        text += f"\n    def {hook}(self, {HOOKS.get(hook, 'plan, jobs, nodes')}):\n"
        text += f"        getattr(builtins, 'observe_hook', lambda *given: None)({hook!r}, locals())\n"
        text += f"        return {_RESULTS.get(hook)}\n"
    return text


def false_views(experiment):
    """Run an experiment's first cell on each path that it can take, and describe what the plugin was shown wrongly."""
    spec = make_plan(load_experiment(experiment)).selected[0]
    options = spec.config["cluster"]
    with _observing(options) as first:
        path = run(spec).path
    yield from first.differences
    if path == "direct":
        with _observing(options) as full:
            run(spec, full_model=True)
        yield from full.differences
        for hook in first.log | full.log:
            # One path may make another plan in the instant in which the last job ends.
            for direct_call, full_call in zip(first.log.get(hook, [{}]), full.log.get(hook, [{}]), strict=False):
                yield from _differences(f"{hook} on the direct path", direct_call, full_call)


@contextmanager
def _observing(options):
    observer = _Observer(options)
    construct = Scheduler.__init__

    def register(scheduler, kernel, *arguments, **keywords):
        construct(scheduler, kernel, *arguments, **keywords)
        observer.add(scheduler, kernel)

    with patch.object(Scheduler, "__init__", register), patch.object(builtins, "observe_hook", observer, create=True):
        yield observer


class _Observer:
    def __init__(self, options):
        self._may_lag = bool(options.get("faults")) or _has_latency([options["etcd"], options["apiserver"]])
        self._kernel = None
        self.differences = []

    def add(self, scheduler, kernel):
        if kernel is not self._kernel:  # the run has started again
            self._kernel = kernel
            self._schedulers = {}
            self._calls = Counter()
            self.log = {}
        for framework in scheduler.frameworks.values():
            self._schedulers[id(framework.plugins.get("Observer"))] = scheduler

    def __call__(self, hook, given):
        scheduler = self._schedulers.get(id(given["self"]))
        self._calls[hook] += 1
        if hook == "score" and not len(given["nodes"]):
            self.differences.append("score was called without nodes")
        if self._calls[hook] > _ALL_CALLS and self._calls[hook] % _LATER_CALLS:
            return
        where = f"{hook} at {self._kernel.now / 1e9:g} s"
        pods = _pods_shown(hook, given)
        nodes = given["cycle"].cluster if "cycle" in given else given.get("nodes")
        for source, views in pods.items():
            for view, node in views:
                expected = _of_object(view.pod) | ({} if node is None else {"node": node, "spec.nodeName": node})
                self.differences += _differences(f"{where}, {source}, {view.name}", _of_view(view), expected)
        if scheduler is None or scheduler.cache.table._fork is not None:
            return  # an autoscaler or a dry run asks about a cluster that does not exist

        shown = {source: {view.name: _of_view(view) for view, _ in views} for source, views in pods.items()}
        shown["nodes"] = {} if nodes is None else _of_nodes(nodes)
        self.log.setdefault(hook, []).append(shown | {"time": self._kernel.now})
        if nodes is not None and scheduler.cluster.stores_conditions:
            self.differences += self._against_cluster(where, hook, scheduler, pods, nodes)

    def _against_cluster(self, where, hook, scheduler, pods, nodes):
        pod_objects = scheduler.pods.store.values()
        node_objects = scheduler.nodes.store.values()
        # The binding cycles of an instant run while their own writes are on the way.
        if not self._may_lag and hook not in ("unreserve", "pre_bind", "post_bind") and self._kernel.comes_next(0):
            lookup = scheduler.client.api.lookup
            pod_objects = [pod for pod in lookup.every("pods", None) if pod.status.phase not in ("Succeeded", "Failed")]
            node_objects = lookup.every("nodes", None)
        truth = {pod.metadata.uid: pod for pod in pod_objects}
        placed = {node.name: [] for node in node_objects}
        for uid, pod in truth.items():
            placed.get(pod.spec.node_name or scheduler.cache.table.node_of(uid), []).append(pod)
        # A pod that is deleted during its binding stays assumed until that fails, as in kube-scheduler.
        for view in nodes.pods():
            if view.uid not in truth and scheduler.cache.is_assumed(view.uid):
                placed[view.node_name].append(view.pod)

        yield from _differences(where, {n.name: n for n in nodes.objects}, {n.name: n for n in node_objects})
        yield from _differences(where, _of_nodes(nodes), {n.name: _of_node(n, placed[n.name]) for n in node_objects})
        yield from _device_differences(where, nodes, placed)
        for source, views in pods.items():
            for view, _ in views:
                is_in_flight = source == "pod" or scheduler.cache.is_assumed(view.uid)
                if not is_in_flight:
                    yield from _differences(
                        f"{where}, {source}, {view.name}", _whole(view.pod), _whole(truth.get(view.uid))
                    )


def _pods_shown(hook, given):
    """List the pods that a hook can reach, by source, each with the node that the source puts it on, if it says."""
    pods = {}
    if "pod" in given:
        pods["pod"] = [(given["pod"], given.get("node_name"))]
    if cycle := given.get("cycle"):
        running = cycle.running
        pods["cycle.running"] = list(zip(running.pods, cycle.cluster.names[running.rows].tolist(), strict=True))
        pods["cycle.queue"] = [(view, "") for view in cycle.queue]
        pods["cycle.waiting_pods()"] = [(waiting.pod, waiting.node_name) for waiting in cycle.waiting_pods()]
    if (nodes := given.get("nodes")) is not None:
        pods["nodes.pods()"] = [
            (view, name) for name in nodes.names.tolist() for view in nodes.pods(nodes.names == name)
        ]
    if helper := given.get("helper"):
        pods["helper"] = [(placed.pod, helper.name(row)) for row in range(helper.n) for placed in helper.pods_on(row)]
    if jobs := given.get("jobs"):
        pods["jobs.members()"] = [(view, None) for row in range(len(jobs)) for view in jobs.members(row)]
    return pods


def _of_view(view):
    return {
        "node": view.node_name,
        "spec.nodeName": view.spec.node_name or "",
        "labels": dict(view.labels),
        "annotations": dict(view.annotations),
        "requests": dict(view.requests),
        "priority": view.priority,
        "terminating": view.terminating,
        "nominated": view.nominated_node,
        "phase": view.pod.status.phase,
        "started": view.pod.status.start_time,
    }


def _of_object(pod):
    return {
        "node": pod.spec.node_name or "",
        "spec.nodeName": pod.spec.node_name or "",
        "labels": dict(pod.metadata.labels),
        "annotations": dict(pod.metadata.annotations),
        "requests": pod_requests(pod.spec),
        "priority": pod.spec.priority or 0,
        "terminating": pod.metadata.deletion_timestamp is not None,
        "nominated": pod.status.nominated_node_name or "",
        "phase": pod.status.phase,
        "started": pod.status.start_time,
    }


def _whole(pod):
    """Describe a pod with what only the full model has. Equal resource versions mean equal objects."""
    if pod is None:
        return {}
    conditions = {condition.type: condition.status for condition in pod.status.conditions}
    return {"conditions": conditions, "resourceVersion": pod.metadata.resource_version}


def _of_nodes(nodes):
    labels = {key: nodes.label(key).tolist() for key in nodes.label_keys}
    taints = nodes.per_taints(repr, object)
    free = {resource: nodes.free(resource).tolist() for resource in ("cpu", "memory", "pods")}
    return {
        name: {
            "labels": {key: values[row] for key, values in labels.items() if values[row]},
            "taints": taints[row],
            "unschedulable": bool(nodes.unschedulable[row]),
            "free": {resource: amounts[row] for resource, amounts in free.items()},
            "pods": sorted(view.name for view in nodes.pods(nodes.names == name)),
        }
        for row, name in enumerate(nodes.names.tolist())
    }


def _of_node(node, pods):
    free = Counter(allocatable_amounts(node.status))
    for pod in pods:
        free.subtract(pod_requests(pod.spec) | {"pods": 1})
    return {
        "labels": {key: value for key, value in node.metadata.labels.items() if value},
        "taints": repr(node.spec.taints),
        "unschedulable": bool(node.spec.unschedulable),
        "free": {resource: free[resource] for resource in ("cpu", "memory", "pods")},
        "pods": sorted(pod.name for pod in pods),
    }


def _device_differences(where, nodes, placed):
    """Check the devices of each node whose GPU pods all name theirs."""
    for name, count, shown in zip(nodes.names.tolist(), nodes.devices.count, nodes.devices.free, strict=True):
        holders = [pod for pod in placed.get(name, ()) if gpu_request(pod.spec)]
        if all(map(device_indices, holders)):
            used = [
                sum(gpu_request(pod.spec).milli for pod in holders if slot in device_indices(pod))
                for slot in range(count)
            ]
            yield from _differences(f"{where}, devices of {name}", (1000 - shown[:count]).tolist(), used)


def _differences(where, shown, true):
    if shown == true:
        return
    if not (isinstance(shown, dict) and isinstance(true, dict)):
        yield f"{where}: shown {shown!r:.200}, but it is {true!r:.200}"
        return
    for key in shown | true:
        yield from _differences(f"{where}, {key}", shown.get(key), true.get(key))


def _has_latency(options):
    if isinstance(options, dict):
        return options.get("value") != 0 if "kind" in options else _has_latency(list(options.values()))
    return isinstance(options, list) and any(map(_has_latency, options))
