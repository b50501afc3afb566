"""Check a placement against every hard constraint, from the JSON of a dump and without ksched's code."""

from __future__ import annotations

import re
from collections import Counter

from tests.clusters.dumps import REQUIRED

_FACTORS = {"": 1, "m": 0.001, "Ki": 2**10, "Mi": 2**20, "Gi": 2**30}


def amount(text):
    number, unit = re.fullmatch(r"(\d+)(\D*)", str(text)).groups()
    return round(int(number) * _FACTORS[unit] * 1000)


def requests(spec):
    """Sum containers and sidecars; an init container needs its own request beside the sidecars before it."""

    def of(container):
        return Counter(
            {name: amount(text) for name, text in container.get("resources", {}).get("requests", {}).items()}
        )

    sidecars, peak = Counter(), Counter()
    for container in spec.get("initContainers", ()):
        peak |= sidecars + of(container)
        sidecars += of(container) if container.get("restartPolicy") == "Always" else Counter()
    return (sum(map(of, spec["containers"]), sidecars) | peak) + Counter(pods=1000)


def key_of(item):
    return f"{item['metadata'].get('namespace', 'default')}/{item['metadata']['name']}"


def is_daemon(pod):
    return any(owner["kind"] == "DaemonSet" for owner in pod["metadata"].get("ownerReferences", ()))


def selects(selector, labels):
    needs = [term["matchExpressions"] for term in selector["nodeSelectorTerms"]]
    return any(all(labels.get(need["key"]) in need["values"] for need in term) for term in needs)


def chooses(spec, labels):
    required = spec.get("affinity", {}).get("nodeAffinity", {}).get(REQUIRED)
    return spec.get("nodeSelector", {}).items() <= labels.items() and (required is None or selects(required, labels))


def tolerates(spec, node):
    taints = [taint["key"] for taint in node.get("spec", {}).get("taints", ())]
    return all(any(one.get("key", key) == key for one in spec.get("tolerations", ())) for key in taints)


def violations(items, nodes, placement, *, afresh=True):
    """List what is wrong with a placement on ``nodes``, which are JSON too. DaemonSets run wherever they select.

    Skew and pod affinity bind only when a pod is placed, so they are checked only if all were placed ``afresh``.
    """
    by_kind = {}
    for item in items:
        by_kind.setdefault(item["kind"], {})[key_of(item)] = item
    nodes = {node["metadata"]["name"]: node for node in nodes}
    labels = {name: node["metadata"]["labels"] for name, node in nodes.items()}
    pods = {key: pod for key, pod in by_kind["Pod"].items() if not is_daemon(pod) and key in placement}
    found = [f"{key} is on the unknown node {placement[key]}" for key in pods if placement[key] not in nodes]
    daemons = [one["spec"]["template"]["spec"] for one in by_kind.get("DaemonSet", {}).values()]
    for name, node in nodes.items():
        specs = [spec for spec in daemons if chooses(spec, labels[name])]
        specs += [pod["spec"] for key, pod in pods.items() if placement[key] == name]
        for resource, used in sum(map(requests, specs), Counter()).items():
            found += [f"{name} lacks {resource}"] * (used > amount(node["status"]["allocatable"].get(resource, 0)))
        ports = [port["hostPort"] for spec in specs for one in spec["containers"] for port in one.get("ports", ())]
        found += [f"{name} has a host port twice"] * (len(set(ports)) < len(ports))
        limits = [one["spec"]["drivers"][0]["allocatable"]["count"] for one in by_kind.get("CSINode", {}).values()]
        found += [f"{name} has too many volumes"] * (
            sum(len(s.get("volumes", ())) for s in specs) > min(limits, default=99)
        )

    def matching(pod, term):
        namespaces = [pod["metadata"]["namespace"]]
        if "namespaceSelector" in term:
            wanted = term["namespaceSelector"]["matchLabels"].items()
            spaces = by_kind["Namespace"].values()
            namespaces = [one["metadata"]["name"] for one in spaces if wanted <= one["metadata"]["labels"].items()]
        wanted = term["labelSelector"]["matchLabels"] | {
            key: pod["metadata"]["labels"][key]
            for key in term.get("matchLabelKeys", ())
            if key in pod["metadata"]["labels"]
        }
        return [
            key
            for key, other in pods.items()
            if other["metadata"]["namespace"] in namespaces and wanted.items() <= other["metadata"]["labels"].items()
        ]

    for key, pod in pods.items():
        spec, here = pod["spec"], labels.get(placement[key], {})

        def beside(term, key=key, pod=pod, here=here):
            domain = term["topologyKey"]
            return [one for one in matching(pod, term) if one != key and labels[placement[one]][domain] == here[domain]]

        found += [f"{key} does not choose its node"] * (not chooses(spec, here))
        found += [f"{key} does not tolerate its node"] * (not tolerates(spec, nodes[placement[key]]))
        for volume in spec.get("volumes", ()):
            claim = by_kind["PersistentVolumeClaim"][
                f"{pod['metadata']['namespace']}/{volume['persistentVolumeClaim']['claimName']}"
            ]
            required = by_kind["PersistentVolume"][f"default/{claim['spec']['volumeName']}"]["spec"]["nodeAffinity"][
                "required"
            ]
            found += [f"{key} cannot reach its volume"] * (not selects(required, here))
        affinity = spec.get("affinity", {})
        found += [
            f"{key} is beside {one}" for t in affinity.get("podAntiAffinity", {}).get(REQUIRED, ()) for one in beside(t)
        ]
        found += [
            f"{key} is alone" for t in affinity.get("podAffinity", {}).get(REQUIRED, ()) if afresh and not beside(t)
        ]
        for rule in spec.get("topologySpreadConstraints", ()) if afresh else ():
            honors = rule.get("nodeTaintsPolicy") == "Honor"
            counted = [n for n in nodes if chooses(spec, labels[n]) and (not honors or tolerates(spec, nodes[n]))]
            counts = Counter(dict.fromkeys((labels[name][rule["topologyKey"]] for name in counted), 0))
            counts.update(labels[placement[one]][rule["topologyKey"]] for one in matching(pod, rule))
            is_skewed = max(counts.values()) - min(counts.values()) > rule["maxSkew"]
            found += [f"{key} is skewed"] * (is_skewed and rule["whenUnsatisfiable"] == "DoNotSchedule")
    return found
