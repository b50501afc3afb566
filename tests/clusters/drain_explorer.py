"""Try every way in which a drain script can run, without ksched's code.

At each step either the script goes on, or any pending pod takes any node that admits it. That covers every tie-break,
score, order of evictions and delay.
"""

from __future__ import annotations

import shlex
from collections import Counter

from tests.clusters.dumps import REQUIRED
from tests.clusters.reference import amount, chooses, key_of, requests, selects


def script_steps(script):
    """Split the commands of a first run into words."""
    lines = (line.rpartition(" || ")[2] for line in script.partition("\ncheck_cluster\n")[2].splitlines())
    return [shlex.split(line) for line in lines if line.startswith(("kubectl ", "retry "))]


class DrainExplorer:
    """The script of a dump without DaemonSets. A state is the script's position, and each pod's node or None."""

    def __init__(self, dump, script):
        self.pods = dump.every("Pod")
        self.apps = [pod["metadata"]["labels"]["app"] for pod in self.pods]
        self.requests = [requests(pod["spec"]) for pod in self.pods]
        self.nodes = {node["metadata"]["name"]: node for node in dump.every("Node")}
        self.budgets = {
            item["metadata"]["name"]: item["spec"]["maxUnavailable"] for item in dump.every("PodDisruptionBudget")
        }
        self.volumes = {item["spec"]["claimRef"]["name"]: item["spec"] for item in dump.every("PersistentVolume")}
        commands = script_steps(script)
        self.cordoned = {words[-1] for words in commands if words[1] == "cordon"}
        self.commands = [words[1:] for words in commands if words[1] != "cordon"]

    def failure(self):
        """Describe a run that hangs or leaves a pod that cannot start; None if there is none."""
        start = (0, tuple(pod["spec"]["nodeName"] for pod in self.pods))
        seen = {start}
        stack = [start]
        while stack:
            position, places = stack.pop()
            following = [*self._script_steps(position, places), *self._bindings(position, places)]
            if not following:
                if pending := [key_of(pod) for pod, node in zip(self.pods, places, strict=True) if node is None]:
                    return f"stays pending: {pending}"
                if position < len(self.commands):
                    return f"hangs at {self.commands[position]}"
                if split := self._split_claims(places):
                    return f"attached to two nodes: {split}"
            stack += [state for state in following if state not in seen]
            seen.update(following)
        return None

    def _script_steps(self, position, places):
        if position == len(self.commands):
            return
        verb, *words = self.commands[position]
        if verb == "delete":
            yield position + 1, places
        elif verb == "placed":
            owners = ["{kind}/{name}".format(**pod["metadata"]["ownerReferences"][0]) for pod in self.pods]
            placed = sum(owner == words[1] and node is not None for owner, node in zip(owners, places, strict=True))
            if placed >= int(words[2]):
                yield position + 1, places
        elif verb == "evict":
            number = [key_of(pod) for pod in self.pods].index("/".join(words))
            if self._may_evict(number, places):
                yield position + 1, _with(places, number, None)
        else:
            left = [number for number, node in enumerate(places) if node == words[-1]]
            if not left:
                yield position + 1, places
            yield from ((position, _with(places, number, None)) for number in left if self._may_evict(number, places))

    def _may_evict(self, number, places):
        app = self.apps[number]
        missing = sum(other == app and node is None for other, node in zip(self.apps, places, strict=True))
        return missing < self.budgets.get(app, len(places))

    def _bindings(self, position, places):
        listed = self.nodes.keys() - {words[-1] for words in self.commands[:position] if words[0] == "delete"}
        for number in (number for number, node in enumerate(places) if node is None):
            for name in sorted(listed - self.cordoned):
                if self._fits(number, name, places) and self._suits_others(number, name, places, listed):
                    yield position, _with(places, number, name)

    def _labels(self, node):
        return self.nodes[node]["metadata"]["labels"]

    def _fits(self, number, name, places):
        spec = self.pods[number]["spec"]
        together = [number, *(other for other, node in enumerate(places) if node == name)]
        for resource, size in self.nodes[name]["status"]["allocatable"].items():
            if sum(self.requests[other][resource] for other in together) > amount(size):
                return False
        containers = [self.pods[other]["spec"]["containers"][0] for other in together]
        ports = [port["hostPort"] for container in containers for port in container.get("ports", ())]
        zones = [self.volumes[claim]["nodeAffinity"]["required"] for claim in _claims(spec)]
        labels = self._labels(name)
        return len(set(ports)) == len(ports) and chooses(spec, labels) and all(selects(zone, labels) for zone in zones)

    def _counts(self, rule, places):
        """Count the pods that a term or spread constraint selects, by domain."""
        app = rule["labelSelector"]["matchLabels"]["app"]
        nodes = (node for other, node in zip(self.apps, places, strict=True) if other == app and node)
        return Counter(self._labels(node)[rule["topologyKey"]] for node in nodes)

    def _suits_others(self, number, name, places, listed):
        spec = self.pods[number]["spec"]
        labels = self._labels(name)
        if any(self._counts(term, places)[labels[term["topologyKey"]]] for term in _terms(spec, "podAntiAffinity")):
            return False
        for pod, node in zip(self.pods, places, strict=True):
            for term in _terms(pod["spec"], "podAntiAffinity") if node else ():
                is_near = self._labels(node)[term["topologyKey"]] == labels[term["topologyKey"]]
                if is_near and term["labelSelector"]["matchLabels"]["app"] == self.apps[number]:
                    return False
        for term in _terms(spec, "podAffinity"):
            counts = self._counts(term, places)
            is_first = not counts and term["labelSelector"]["matchLabels"]["app"] == self.apps[number]
            if not counts[labels[term["topologyKey"]]] and not is_first:
                return False
        for rule in spec.get("topologySpreadConstraints", ()):
            counts = self._counts(rule, places)
            fewest = min(counts[self._labels(node)[rule["topologyKey"]]] for node in listed)
            if counts[labels[rule["topologyKey"]]] + 1 - fewest > rule["maxSkew"]:
                return False
        return True

    def _split_claims(self, places):
        attached = {
            (claim, node) for pod, node in zip(self.pods, places, strict=True) for claim in _claims(pod["spec"])
        }
        return [claim for claim, nodes in Counter(claim for claim, _ in attached).items() if nodes > 1]


def _with(places, number, node):
    return (*places[:number], node, *places[number + 1 :])


def _terms(spec, kind):
    return spec.get("affinity", {}).get(kind, {}).get(REQUIRED, ())


def _claims(spec):
    return [volume["persistentVolumeClaim"]["claimName"] for volume in spec.get("volumes", ())]
