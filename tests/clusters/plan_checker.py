"""Check the files of a plan against the JSON of its dump, without ksched's code."""

from __future__ import annotations

import csv
from collections import Counter

from tests.clusters.drain_explorer import script_steps
from tests.clusters.dumps import HOST, REQUIRED, ZONE
from tests.clusters.reference import amount, chooses, is_daemon, key_of, requests, selects, tolerates
from tests.clusters.running_dumps import (
    DO_NOT_DISRUPT,
    FARGATE,
    OS,
    ROLES,
    SAFE_TO_EVICT,
    SCALE_DOWN_DISABLED,
    SYSTEM_MODE,
)


def read_rows(path):
    with path.open(encoding="utf-8") as file:
        return list(csv.DictReader(file))


def _home(pod):
    return pod["spec"].get("nodeName")


def _app(pod):
    return pod["metadata"]["labels"].get("app")


def _has_scratch(pod):
    return any("emptyDir" in volume for volume in pod["spec"].get("volumes", ()))


def _is_protected(item):
    annotations = item["metadata"].get("annotations", {}).items()
    return bool(annotations & {(SAFE_TO_EVICT, "false"), (DO_NOT_DISRUPT, "true"), (SCALE_DOWN_DISABLED, "true")})


def _is_usable(node):
    return not any(taint["key"].startswith("node.kubernetes.io/") for taint in node.get("spec", {}).get("taints", ()))


class PlanChecker:
    """One policy's plan in ``folder``. ``added`` has the JSON of new nodes, and ``screen`` the printed answer."""

    def __init__(self, dump, folder, added, screen, *, drain):
        self.dump = dump
        self.folder = folder
        self.screen = screen
        self.drain = drain
        machines = [node for node in dump.every("Node") + added if FARGATE not in node["metadata"]["labels"]]
        self.nodes = {node["metadata"]["name"]: node for node in machines}
        self.labels = {name: node["metadata"]["labels"] for name, node in self.nodes.items()}
        self.rows = {row["node"]: row for row in read_rows(folder / "nodes.csv")}
        self.removed = {name for name, row in self.rows.items() if row["action"] == "remove"}
        self.kept = sorted(self.nodes.keys() - self.removed)
        self.planned = {row["pod"]: row["node"] for row in read_rows(folder / "pods.csv")}
        pods = [pod for pod in dump.every("Pod") if not is_daemon(pod) and _home(pod) in (None, *self.nodes)]
        self.managers = [pod for pod in pods if _app(pod) == "manager"]
        self.pods = {key_of(pod): pod for pod in pods if _app(pod) != "manager"}
        self.daemons = [item["spec"]["template"]["spec"] for item in dump.every("DaemonSet")]
        self.budgets = {item["metadata"]["name"]: item["spec"] for item in dump.every("PodDisruptionBudget")}
        controllers = dump.every("ReplicaSet") + dump.every("StatefulSet")
        self.templates = {_app(item): item["spec"]["template"]["spec"] for item in controllers}
        self.recorded = dict(self.pods)
        if drain:
            self.pods |= {key: self._replacement(pod) for key, pod in self.pods.items() if _home(pod) in self.removed}

    def _replacement(self, pod):
        """Return a pod with its controller's template. Containers that the template lacks are injected again."""
        template = self.templates.get(_app(pod), pod["spec"])
        containers = {item["name"]: item for item in pod["spec"]["containers"] + template["containers"]}
        return {**pod, "spec": pod["spec"] | template | {"containers": [*containers.values()], "nodeName": _home(pod)}}

    def problems(self):
        """List everything that makes the plan unsafe, wasteful or impossible to carry out."""
        if self.rows.keys() != self.nodes.keys():
            return [f"nodes.csv does not list the machines: {self.rows.keys() ^ self.nodes.keys()}"]
        homeless = [key for key in self.pods if self.planned.get(key) not in self.kept]
        if homeless:
            return [f"no node for {homeless}"]
        problems = [*self._check_nodes(), *self._check_capacity(), *self._check_pods(), *self._check_pools()]
        problems += self._check_jobs()
        if self.drain and self.removed:
            problems += self._check_script()
        return problems

    def _check_jobs(self):
        for job in self.dump.every("Job"):
            evicted = sum(_app(pod) == _app(job) and self.planned[key] != _home(pod) for key, pod in self.pods.items())
            actions = [rule["action"] for rule in job["spec"].get("podFailurePolicy", {}).get("rules", ())]
            retries = 0 if "FailJob" in actions else job["spec"]["backoffLimit"]
            if evicted > retries and "Ignore" not in actions:
                yield f"a Job fails: {key_of(job)}"

    def _is_immovable(self, pod):
        pod = self.recorded[key_of(pod)]
        if not _home(pod):
            return False
        if _is_protected(pod) or not chooses(pod["spec"], self.labels[_home(pod)]):
            return True
        if "nodeName" in self.templates.get(_app(pod), ()):
            return True
        if self.drain and self._allowed_disruptions(_app(pod)) < 1:
            return True
        is_waived = pod["metadata"].get("annotations", {}).get(SAFE_TO_EVICT) == "true"
        return "ownerReferences" not in pod["metadata"] or (_has_scratch(pod) and not is_waived)

    def _allowed_disruptions(self, app):
        replicas = sum(_app(pod) == app for pod in self.pods.values())
        budget = self.budgets.get(app, {})
        return budget.get("maxUnavailable", replicas - budget.get("minAvailable", 0))

    def _must_stay(self, name):
        labels = self.labels[name]
        if labels.keys() & {*ROLES, SYSTEM_MODE} or _is_protected(self.nodes[name]):
            return True
        if any(self.templates.get(_app(pod), {}).get("nodeName") == name for pod in self.pods.values()):
            return True
        volumes = self.dump.every("PersistentVolume")
        if any(selects(volume["spec"]["nodeAffinity"]["required"], {HOST: name}) for volume in volumes):
            return True
        return any(_home(pod) == name and self._is_immovable(pod) for pod in self.pods.values())

    def _check_nodes(self):
        for name in sorted(self.removed):
            if self._must_stay(name):
                yield f"must stay: {name}"
        last_hosts = set()
        for spec in self.daemons:
            hosts = [name for name in self.kept if chooses(spec, self.labels[name])]
            if not hosts:
                yield "a DaemonSet has no host"
            if len(hosts) == 1:
                last_hosts.update(hosts)
        for name in self.kept:
            if self.rows[name]["action"] == "keep" and not self.rows[name]["reason"]:
                yield f"kept without a reason: {name}"
            if self._must_stay(name) or name in last_hosts:
                continue
            guests = [pod for key, pod in self.pods.items() if self.planned[key] == name]
            if not guests:
                yield f"kept empty: {name}"
            # Only a constraint between pods can leave a pod without another node at any size.
            is_constrained = any(pod["spec"].keys() & {"affinity", "topologySpreadConstraints"} for pod in guests)
            has_job = any(_app(pod) == "batch" for pod in guests)
            if not _is_usable(self.nodes[name]) and not is_constrained and not has_job:
                yield f"kept cordoned or unready: {name}"

    def _check_capacity(self):
        devices = {item["spec"]["nodeName"]: len(item["spec"]["devices"]) for item in self.dump.every("ResourceSlice")}
        claimed = {}
        for template in self.dump.every("ResourceClaimTemplate"):
            claimed[template["metadata"]["name"]] = template["spec"]["spec"]["devices"]["requests"][0]["exactly"][
                "count"
            ]
        for name in self.kept:
            pods = [pod for key, pod in self.pods.items() if self.planned[key] == name]
            pods += [pod for pod in self.managers if _home(pod) == name]
            specs = [pod["spec"] for pod in pods] + [spec for spec in self.daemons if chooses(spec, self.labels[name])]
            for resource, used in sum(map(requests, specs), Counter()).items():
                if used > amount(self.nodes[name]["status"]["allocatable"][resource]):
                    yield f"lacks {resource}: {name}"
            ports = [port["hostPort"] for spec in specs for port in spec["containers"][0].get("ports", ())]
            if len(set(ports)) < len(ports):
                yield f"a host port twice: {name}"
            if sum(claimed.get(_app(pod), 0) for pod in pods) > devices.get(name, 0):
                yield f"lacks devices: {name}"

    def _check_pods(self):
        volumes = {item["spec"]["claimRef"]["name"]: item["spec"] for item in self.dump.every("PersistentVolume")}
        for pod in self.managers:
            if self.planned.get(key_of(pod), _home(pod)) != _home(pod):
                yield f"a per-node pod moves: {key_of(pod)}"
        for key, pod in self.pods.items():
            target = self.planned[key]
            if target == _home(pod):
                continue
            labels = self.labels[target]
            if self._is_immovable(pod) or (self.drain and _home(pod) in self.kept):
                yield f"must not move: {key}"
            if not chooses(pod["spec"], labels) or not tolerates(pod["spec"], self.nodes[target]):
                yield f"rejected by its new node: {key}"
            if _home(pod) and labels[OS] != self.labels[_home(pod)][OS]:
                yield f"changes its operating system: {key}"
            volume = volumes.get(f"data-{pod['metadata']['name']}")
            if volume and not selects(volume["nodeAffinity"]["required"], labels):
                yield f"cannot reach its volume: {key}"
            if not self._is_apart(key, self.planned):
                yield f"violates its anti-affinity: {key}"
            is_afresh = not self.drain and "stay in place" not in self.screen
            if is_afresh and not self._is_spread(key, self.planned, self.kept):
                yield f"is skewed: {key}"

    def _siblings_by_domain(self, key, placement, label):
        siblings = [other for other, pod in self.pods.items() if other != key and _app(pod) == _app(self.pods[key])]
        return Counter(self.labels[placement[other]][label] for other in siblings if placement.get(other))

    def _is_apart(self, key, placement):
        terms = self.pods[key]["spec"].get("affinity", {}).get("podAntiAffinity", {}).get(REQUIRED, ())
        target = self.labels[self.planned[key]]
        labels = [term["topologyKey"] for term in terms]
        return not any(self._siblings_by_domain(key, placement, label)[target[label]] for label in labels)

    def _is_spread(self, key, placement, present):
        spec = self.pods[key]["spec"]
        for rule in spec.get("topologySpreadConstraints", ()):
            label = rule["topologyKey"]
            counts = self._siblings_by_domain(key, placement, label)
            # A cordoned node is a domain until it is deleted.
            fewest = min(counts[self.labels[name][label]] for name in present if chooses(spec, self.labels[name]))
            if counts[self.labels[self.planned[key]][label]] + 1 - fewest > rule["maxSkew"]:
                return False
        return True

    def _check_pools(self):
        recorded = [name for name, row in self.rows.items() if row["action"] != "add"]
        is_healthy = all(map(_home, self.pods.values())) and all(map(_is_usable, self.nodes.values()))
        if is_healthy and len(recorded) < len(self.rows):
            yield "a healthy cluster gets new nodes"
        for pool in sorted({self.labels[name]["pool"] for name in recorded}):
            members = [name for name in self.nodes if self.labels[name]["pool"] == pool]
            kept = [name for name in members if name in self.kept]
            if not kept and not any("empties" in line and pool in line for line in self.screen.splitlines()):
                yield f"emptied without a word: {pool}"
            sizes = Counter(self.labels[name][ZONE] for name in kept)
            optional = [name for name in kept if not self._must_stay(name) and not self.rows[name]["rule"]]
            spare = [name for name in members if name in self.removed and _is_usable(self.nodes[name])]
            largest = max((sizes[self.labels[name][ZONE]] for name in optional), default=0)
            is_uneven = any(sizes[self.labels[name][ZONE]] + 1 < largest for name in spare)
            if is_uneven and not any("uneven" in line and pool in line for line in self.screen.splitlines()):
                yield f"unbalanced zones: {pool} {dict(sizes)}"

    def _check_script(self):
        script = (self.folder / "drain.sh").read_text(encoding="utf-8")
        commands = [words for words in script_steps(script) if words[0] == "kubectl"]
        order = sorted(self.removed, key=lambda name: int(self.rows[name]["step"]))
        expected = [("cordon", name) for name in order] + [
            (verb, name) for name in order for verb in ("drain", "delete")
        ]
        if [(words[1], words[-1]) for words in commands] != expected:
            yield "the script does not follow the steps"
        flags = {words[-1]: words for words in commands if words[1] == "drain"}
        placement = {key: _home(pod) for key, pod in self.pods.items()}
        present = set(self.nodes)
        for name in order:
            leaving = [key for key in self.pods if placement[key] == name]
            if any(_has_scratch(self.pods[key]) for key in leaving) and "--delete-emptydir-data" not in flags[name]:
                yield f"kubectl refuses an emptyDir: {name}"
            for key in leaving:
                app = _app(self.pods[key])
                self._start_replacements(placement, present)
                pending = sum(_app(pod) == app and not placement[other] for other, pod in self.pods.items())
                if pending >= self._allowed_disruptions(app):
                    yield f"a budget refuses the eviction: {key}"
                placement[key] = None
            self._start_replacements(placement, present)
            present.remove(name)
        self._start_replacements(placement, present)
        yield from (f"stays pending: {key}" for key, node in placement.items() if not node)

    def _start_replacements(self, placement, present):
        for key in self.pods:
            if not placement[key] and self._is_apart(key, placement) and self._is_spread(key, placement, present):
                placement[key] = self.planned[key]
                self._start_replacements(placement, present)
