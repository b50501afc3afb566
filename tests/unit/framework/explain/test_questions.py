"""The questions people ask about a pod in a cluster, by kind, and the sentence that answers each."""

from __future__ import annotations

import pytest

from ksched.errors import InputError
from ksched.experiments.inspection.manifests.explain import explain_objects
from ksched.framework.explain.explanation import Explanation
from ksched.objects import read_manifests
from tests.unit.messages import Mentions

PORT = "ports: [{containerPort: 9000, hostPort: 9000}]"
ZONE = "topology.kubernetes.io/zone"


def node(name: str, cpu: int = 4, labels: str = "", spec: str = "", status: str = "") -> str:
    return (
        f"---\nkind: Node\nmetadata: {{name: {name}, labels: {{kubernetes.io/hostname: {name}, {labels}}}}}\n"
        f"spec: {{{spec}}}\nstatus: {{allocatable: {{cpu: {cpu}, memory: 16Gi, pods: 110}}, {status}}}\n"
    )


def pod(name: str, on: str = "", cpu: str = "1", spec: str = "", meta: str = "", container: str = "") -> str:
    where = f"nodeName: {on}, " if on else ""
    request = f"resources: {{requests: {{cpu: {cpu}}}}}, " if cpu else ""
    return (
        f"---\nkind: Pod\nmetadata: {{name: {name}, namespace: default, {meta}}}\n"
        f'spec: {{{where}containers: [{{name: main, image: "app:1", {request}{container}}}], {spec}}}\n'
    )


def ask(name: str, *manifests: str, **options: object) -> Explanation:
    return explain_objects(read_manifests("".join(manifests)), name, **options)


def spread(**settings: str) -> str:
    more = "".join(f", {key}: {value}" for key, value in settings.items())
    rule = f"maxSkew: 1, topologyKey: {ZONE}, whenUnsatisfiable: DoNotSchedule"
    rule += ", labelSelector: {matchLabels: {a: b}}"
    return f"topologySpreadConstraints: [{{{rule}{more}}}]"


DEFAULT_CLASS = "annotations: {storageclass.kubernetes.io/is-default-class: 'true'}"
SCRATCH = (
    "volumes: [{name: s, ephemeral: {volumeClaimTemplate: {spec: {accessModes: [ReadWriteOnce], "
    "storageClassName: lazy, resources: {requests: {storage: 1Gi}}}}}}]"
)
UNREACHABLE = "taints: [{key: node.kubernetes.io/unreachable, effect: NoExecute}]"
EVICTED = "status: {conditions: [{type: DisruptionTarget, status: 'True', reason: PreemptionByScheduler}]}\n"
PULL = "{waiting: {reason: ImagePullBackOff}}"
WEB = "labels: {a: b}"
TAINT = "taints: [{key: own, value: team, effect: NoSchedule}]"
CLAIM = "volumes: [{name: data, persistentVolumeClaim: {claimName: data}}]"
BOUND = (
    "---\nkind: PersistentVolumeClaim\nmetadata: {name: data, namespace: default, "
    'annotations: {pv.kubernetes.io/bind-completed: "yes"}}\n'
    "spec: {accessModes: [MODE], volumeName: disk, storageClassName: slow, resources: {requests: {storage: 1Gi}}}\n"
    "status: {phase: Bound}\n"
    "---\nkind: PersistentVolume\nmetadata: {name: disk}\nspec: {accessModes: [MODE], storageClassName: slow, "
    "capacity: {storage: 1Gi}, csi: {driver: d.example.com, volumeHandle: h}, "
    "claimRef: {namespace: default, name: data}, "
    "nodeAffinity: {required: {nodeSelectorTerms: [{matchExpressions: ["
    f"{{key: {ZONE}, operator: In, values: [east]}}]}}]}}}}}}\n"
)


def claim(of: str = "", size: int = 2) -> str:
    named = f"storageClassName: {of}, " if of else ""
    return (
        "---\nkind: PersistentVolumeClaim\nmetadata: {name: data, namespace: default}\n"
        f"spec: {{accessModes: [ReadWriteOnce], {named}resources: {{requests: {{storage: {size}Gi}}}}}}\n"
    )


def volume(of: str) -> str:
    return (
        f"---\nkind: PersistentVolume\nmetadata: {{name: disk}}\nspec: {{accessModes: [ReadWriteOnce], "
        f"storageClassName: {of}, capacity: {{storage: 1Gi}}, hostPath: {{path: /d}}}}\n"
    )


def storage_class(name: str, mode: str = "WaitForFirstConsumer", provisioner: str = "d.io", more: str = "") -> str:
    return (
        f"---\nkind: StorageClass\nmetadata: {{name: {name}, {more}}}\nprovisioner: {provisioner}\n"
        f"volumeBindingMode: {mode}\n"
    )


def bound_claim(mode: str = "ReadWriteOnce") -> str:
    return BOUND.replace("MODE", mode)


ANSWERS: dict[str, tuple[tuple[str, ...], Mentions]] = {
    "no node offers a device": (
        (node("n1"), node("n2"), pod("p", container="resources: {limits: {nvidia.com/gpu: 2}}", cpu="")),
        Mentions("default/p", "pending", "no node", "nvidia.com/gpu"),
    ),
    "nodes offer another device of the vendor": (
        (
            node("n1").replace("pods: 110", "pods: 110, x.io/half-gpu: 2"),
            pod("p", cpu="", container="resources: {limits: {x.io/gpu: 1}}"),
        ),
        Mentions("pending", "no node", "x.io/gpu", "x.io/half-gpu"),
    ),
    "one filter rejects every node": (
        (node("n1", 1), node("n2", spec=TAINT), pod("q", "n1"), pod("p", spec="nodeSelector: {disk: fast}")),
        Mentions("pending", "2 nodes", "NodeAffinity", "n1", "nodeSelector", "disk=fast", "none"),
    ),
    "a node that is not ready": (
        (node("n1", spec="taints: [{key: node.kubernetes.io/not-ready, effect: NoSchedule}]"), pod("p")),
        Mentions("pending", "n1", "ready", "kubelet"),
    ),
    "a pod that has ended": (
        (node("n1"), pod("p", "n1") + "status: {phase: Succeeded}\n"),
        Mentions("default/p", "ended", "Succeeded"),
    ),
    "no node has enough of one resource": (
        (node("n1"), node("n2", 2), pod("p", cpu="6")),
        Mentions("pending", "6 cpu", "largest", "4"),
    ),
    "two things are wrong on every node": (
        (node("n1"), node("n2"), pod("p", cpu="6", spec="nodeSelector: {disk: fast}")),
        Mentions("pending", "6 cpu", "4", "NodeAffinity"),
    ),
    "the only node that would take it is full": (
        (node("n1", 2), node("n2", spec=TAINT), pod("p", cpu="3")),
        Mentions("pending", "n1", "2 cpu free", "3", "n2", "own=team:NoSchedule"),
    ),
    "the node its affinity names is gone": (
        (
            node("n1"),
            pod(
                "p",
                spec="affinity: {nodeAffinity: {requiredDuringSchedulingIgnoredDuringExecution: {nodeSelectorTerms: "
                "[{matchFields: [{key: metadata.name, operator: In, values: [n7]}]}]}}}",
            ),
        ),
        Mentions("pending", "n7", "no such node"),
    ),
    "a gate": (
        (node("n1"), pod("p", spec="schedulingGates: [{name: example.com/wait}]")),
        Mentions("default/p", "gated", "example.com/wait"),
    ),
    "a domain that the pod cannot use counts as empty": (
        (
            node("n1", labels=f"{ZONE}: z1"),
            node("n2", labels=f"{ZONE}: z2", spec=TAINT),
            pod("q", "n1", meta=WEB),
            pod("p", meta=WEB, spec=spread()),
        ),
        Mentions("pending", "n1", f"{ZONE}=z1", "1", "z2", "0", "maxSkew 1", "z2", "nodeTaintsPolicy", "Honor"),
    ),
    "too few domains": (
        (node("n1", labels=f"{ZONE}: z1"), pod("q", "n1", meta=WEB), pod("p", meta=WEB, spec=spread(minDomains="3"))),
        Mentions("pending", "n1", f"{ZONE}=z1", "1", "1", "minDomains 3", "0", "maxSkew 1", ZONE),
    ),
    "pods of the old revision count": (
        (
            node("n1", labels=f"{ZONE}: z1"),
            node("n2", 1, f"{ZONE}: z2"),
            *(pod(f"q{i}", "n1", meta="labels: {a: b, pod-template-hash: old}") for i in range(2)),
            pod("full", "n2"),
            pod("p", meta="labels: {a: b, pod-template-hash: new}", spec=spread()),
        ),
        Mentions("n2", "0 cpu", "n1", "z1", "2", "z2", "0", "maxSkew 1", "2", "matchLabelKeys: [pod-template-hash]"),
    ),
    "preemption by a pod of a class that every cluster has": (
        (node("n1", 1), pod("low", "n1"), pod("p", spec="priorityClassName: system-node-critical")),
        Mentions("pending", "1 cpu", "n1", "0", "preemption", "n1", "default/low"),
    ),
    "preemption": (
        (node("n1", 1), pod("low", "n1"), pod("p", spec="priority: 10")),
        Mentions("pending", "1 cpu", "n1", "0", "preemption", "n1", "default/low"),
    ),
    "what outweighs what": (
        (node("n1", 8), node("n2"), pod("p")),
        Mentions("n1", "9 points", "n2", "NodeResourcesFit +6", "NodeResourcesBalancedAllocation +3"),
    ),
    "a pod that names its node": (
        (node("n1", spec=TAINT), node("n2"), pod("p", "n1")),
        Mentions("default/p", "n1", "spec.nodeName", "n2"),
    ),
    "a pod that bypasses the scheduler its claim waits for": (
        (node("n1"), pod("p", "n1", spec=CLAIM), claim("lazy"), storage_class("lazy")),
        Mentions("bound", "n1", "claim data", "WaitForFirstConsumer", "spec.nodeName", "nodeSelector"),
    ),
    "a pod that names a node that is gone": (
        (node("n1"), pod("p", "n11")),
        Mentions("bound", "no node n11", "n1"),
    ),
    "a container that cannot start": (
        (
            node("n1"),
            pod("p", "n1") + "status: {phase: Pending, containerStatuses: [{name: main, state: " + PULL + "}]}\n",
        ),
        Mentions("bound", "n1", "main", "ImagePullBackOff"),
    ),
    "the nodes that have the devices are tainted": (
        (
            node("n1", spec=TAINT, status="capacity: {nvidia.com/gpu: 1}").replace(
                "pods: 110", "pods: 110, x.io/gpu: 1"
            ),
            node("n2"),
            pod("p", cpu="", container="resources: {limits: {x.io/gpu: 1}}"),
        ),
        Mentions("pending", "2 nodes", "n1", "own=team:NoSchedule"),
    ),
    "a new volume and a new claim": (
        (node("n1"), volume("own"), claim("own", size=1), pod("p", spec=CLAIM)),
        Mentions("default/p", "goes to n1"),
    ),
    "a new claim without a class where one is the default": (
        (node("n1"), claim(), storage_class("lazy", more=DEFAULT_CLASS), pod("p", spec=CLAIM)),
        Mentions("default/p", "goes to n1"),
    ),
    "an ephemeral volume, whose claim comes with the pod": (
        (node("n1"), storage_class("lazy"), pod("p", spec=SCRATCH)),
        Mentions("default/p", "goes to n1"),
    ),
    "a claim that is known to wait": (
        (
            node("n1"),
            claim("now") + "status: {phase: Pending}\n",
            storage_class("now", "Immediate"),
            pod("p", spec=CLAIM),
        ),
        Mentions("pending", "pod has unbound immediate PersistentVolumeClaims"),
    ),
    "room that is kept for another pod": (
        (node("n1", 1), pod("high", spec="priority: 9") + "status: {nominatedNodeName: n1}\n", pod("p")),
        Mentions("pending", "n1", "default/high", "priority"),
    ),
    "no claims in the export": (
        (node("n1"), pod("p", spec=CLAIM)),
        Mentions("default/p", "no PersistentVolumeClaims", "data"),
    ),
}


@pytest.mark.parametrize("question", ANSWERS)
def test_the_first_sentence_answers(question: str) -> None:
    manifests, facts = ANSWERS[question]
    assert ask("p", *manifests).answer == facts


STATES = {
    "a gate": "gated",
    "a pod that has ended": "ended",
    "a pod that names its node": "bound",
    "no claims in the export": "unknown",
    "what outweighs what": "placed",
    "preemption": "pending",
}


@pytest.mark.parametrize("question", STATES)
def test_the_state_is_for_programs(question: str) -> None:
    assert ask("p", *ANSWERS[question][0]).state == STATES[question]


REMARKS: dict[str, tuple[tuple[str, ...], Mentions]] = {
    "a claim for one node that another pod uses": (
        (
            node("n1", 1, f"{ZONE}: east"),
            node("n2", 4, f"{ZONE}: east"),
            bound_claim(),
            pod("old", "n1", spec=CLAIM),
            pod("p", spec=CLAIM),
        ),
        Mentions("volume", "attached", "n2"),
    ),
    "a claim for one pod that another pod uses": (
        (
            node("n1", labels=f"{ZONE}: east"),
            bound_claim("ReadWriteOncePod"),
            pod("old", "n1", spec=CLAIM),
            pod("p", spec=CLAIM),
        ),
        Mentions("claim data", "ReadWriteOncePod", "default/old", "n1"),
    ),
    "the choice between victims": (
        (
            node("n1", 1),
            node("n2", 1),
            pod("high", "n1", spec="priority: 5"),
            pod("low", "n2", spec="priority: 2"),
            pod("p", spec="priority: 10"),
        ),
        Mentions("n2", "lower priority", "n1", "default/high", "priority 5"),
    ),
    "a priority too low to preempt": (
        (node("n1", 1), pod("q", "n1"), pod("p")),
        Mentions("no victims", "n1", "priority", "0"),
    ),
    "a budget that preemption breaks": (
        (
            node("n1", 1),
            pod("low", "n1", meta=WEB),
            pod("p", spec="priority: 10"),
            "---\nkind: PodDisruptionBudget\nmetadata: {name: keep}\nspec: {selector: {matchLabels: {a: b}}}\n",
        ),
        Mentions("default/low", "n1", "PodDisruptionBudget default/keep", "0"),
    ),
    "a node that counts as fuller than its requests say": (
        (
            node("n1"),
            node("n2"),
            *(pod(f"idle{i}", "n1", cpu="") for i in range(9)),
            pod("busy", "n2", cpu="500m"),
            pod("p"),
        ),
        Mentions("n1", "0m cpu", "900m"),
    ),
    "a pod that passed the scheduler by": (
        (node("n1", spec=TAINT), node("n2"), pod("p", "n1")),
        Mentions("spec.nodeName", "scheduler", "kubelet"),
    ),
    "a claim of a class that does not exist": (
        (node("n1"), claim("fats"), storage_class("fast"), pod("p", spec=CLAIM)),
        Mentions("claim data", "StorageClass fats", "fast"),
    ),
    "a claim without a class": (
        (node("n1"), claim(), storage_class("fast"), pod("p", spec=CLAIM)),
        Mentions("claim data", "no StorageClass", "default"),
    ),
    "a volume that is too small for the claim": (
        (
            node("n1"),
            claim("own"),
            storage_class("own", provisioner="kubernetes.io/no-provisioner"),
            volume("own"),
            pod("p", spec=CLAIM),
        ),
        Mentions("claim data", "volume disk", "1Gi", "2Gi"),
    ),
    "a class that makes volumes elsewhere": (
        (
            node("n1", labels=f"{ZONE}: z1"),
            claim("lazy"),
            storage_class("lazy")
            + f"allowedTopologies: [{{matchLabelExpressions: [{{key: {ZONE}, values: [z2]}}]}}]\n",
            pod("p", spec=CLAIM),
        ),
        Mentions("claim data", "StorageClass lazy", ZONE, "z2"),
    ),
    "a priority that evicts no pod": (
        (node("n1", 1), pod("q", "n1"), pod("p", spec="priority: 9, preemptionPolicy: Never")),
        Mentions("priority 9", "preemptionPolicy Never"),
    ),
    "a label that no node has": (
        (node("n1", labels="disk: ssd"), pod("p", spec="nodeSelector: {disk: sdd}")),
        Mentions("no node", "disk=sdd", "disk=ssd"),
    ),
    "a label of the node affinity that no node has": (
        (
            node("n1"),
            pod(
                "p",
                spec="affinity: {nodeAffinity: {requiredDuringSchedulingIgnoredDuringExecution: {nodeSelectorTerms: "
                "[{matchExpressions: [{key: tier, operator: In, values: [a, b]}]}]}}}",
            ),
        ),
        Mentions("no node", "tier=a", "b"),
    ),
    "pods that use more than they request": (
        (node("n1"), node("n2"), pod("idle", "n1", cpu=""), pod("busy", "n2"), pod("p")),
        Mentions("n1", "no cpu", "requests"),
    ),
    "a budget that decides between victims": (
        (
            node("n1", 1),
            node("n2", 1),
            pod("kept", "n1", meta=WEB),
            pod("other", "n2"),
            pod("p", spec="priority: 10"),
            "---\nkind: PodDisruptionBudget\nmetadata: {name: keep}\nspec: {selector: {matchLabels: {a: b}}}\n",
        ),
        Mentions("n2", "fewer", "n1", "default/kept", "priority 0", "PodDisruptionBudget default/keep"),
    ),
    "fewer victims": (
        (
            node("n1", 2),
            node("n2", 2),
            *(pod(name, "n1") for name in ("a", "b")),
            pod("c", "n2", cpu="2"),
            pod("p", cpu="2", spec="priority: 10"),
        ),
        Mentions("n2", "fewer"),
    ),
    "cores that are meant as thousandths": ((node("n1"), pod("p", cpu="500")), Mentions("cpu", "500 cores")),
    "a toleration that is taken for a wish": (
        (node("n1", spec=TAINT), node("n2", 8), pod("p", spec="tolerations: [{key: own, operator: Exists}]")),
        Mentions("tolerations", "n1", "nodeSelector"),
    ),
    "a pod that does not end": (
        (node("n1", spec=UNREACHABLE), pod("p", "n1", meta='deletionTimestamp: "2026-01-01T00:00:00Z"')),
        Mentions("deleted", "n1", "not report"),
    ),
    "a pod that waits for its victims": (
        (
            node("n1", 1),
            pod("old", "n1", meta='deletionTimestamp: "2026-01-01T00:00:00Z"') + EVICTED,
            pod("p", spec="priority: 9") + "status: {nominatedNodeName: n1}\n",
        ),
        Mentions("nominated", "n1", "waits"),
    ),
    "a static pod": (
        (node("n1", spec=TAINT), pod("p", "n1", meta="annotations: {kubernetes.io/config.mirror: x}")),
        Mentions("static pod", "n1"),
    ),
    "a running pod whose node changed": (
        (node("n1", spec=TAINT), pod("p", "n1") + "status: {phase: Running}\n"),
        Mentions("running", "NoExecute"),
    ),
    "pods that are about to leave": (
        (node("n1", 1), pod("old", "n1", meta='deletionTimestamp: "2026-01-01T00:00:00Z"'), pod("p")),
        Mentions("n1", "default/old", "deleted", "1000m cpu"),
    ),
}


@pytest.mark.parametrize("matter", REMARKS)
def test_what_the_scheduler_does_not_say_is_remarked(matter: str) -> None:
    manifests, remark = REMARKS[matter]
    assert remark in ask("p", *manifests).remarks


DEVICES = """
---
kind: DeviceClass
metadata: {name: gpu}
---
kind: ResourceClaim
metadata: {name: one}
spec: {devices: {requests: [{name: gpu, exactly: {deviceClassName: gpu}}]}}
---
kind: ResourceSlice
metadata: {name: gpus}
spec:
  driver: d
  nodeName: n1
  pool: {name: n1, generation: 1, resourceSliceCount: 1}
  devices: [{name: gpu-0, bindingConditions: [ready]}]
"""


def test_a_driver_that_has_to_prepare_a_device_is_remarked() -> None:
    claims = pod("p", spec="resourceClaims: [{name: gpu, resourceClaimName: one}]")
    said = ask("p", node("n1"), DEVICES, claims, kubernetes="1.36")
    assert said.decision.node == "n1"
    assert said.remarks[0] == Mentions("ResourceSlice gpus", "bindingConditions")


SELECTED = (
    "affinity: {podAntiAffinity: {requiredDuringSchedulingIgnoredDuringExecution: ["
    "{topologyKey: kubernetes.io/hostname, labelSelector: {}, namespaceSelector: {matchLabels: {loud: x}}}]}}"
)
OWNER = "ownerReferences: [{apiVersion: apps/v1, kind: ReplicaSet, name: web, uid: u, controller: true}]"
MISSING: dict[str, tuple[tuple[str, ...], str, str]] = {
    "classes": ((node("n1"), pod("p", spec="priorityClassName: gold")), "PriorityClass gold", "priorityclasses"),
    "namespaces": ((node("n1"), pod("p", spec=SELECTED)), "Namespaces", "namespaces"),
    "limits of drivers": (
        (node("n1", labels=f"{ZONE}: east"), bound_claim(), pod("p", spec=CLAIM)),
        "CSINodes",
        "csinodes",
    ),
    "the set whose pods are spread": ((node("n1"), node("n2"), pod("p", meta=OWNER)), "ReplicaSet web", "replicasets"),
    "budgets": ((node("n1", 1), pod("q", "n1"), pod("p", spec="priority: 1")), "PodDisruptionBudgets", "budgets"),
    "other namespaces": ((node("n1"), pod("q", "n1", meta="uid: q"), pod("p")), "pods of other namespaces", "pods"),
}


@pytest.mark.parametrize("what", MISSING)
def test_what_the_manifests_lack_is_named_with_the_kubectl_resource(what: str) -> None:
    manifests, name, resource = MISSING[what]
    (found,) = ask("p", *manifests).missing
    assert found.what == name
    assert resource in found.resources


@pytest.mark.parametrize(
    ("rule", "broken"),
    [
        ("minAvailable: 1", False),
        ("minAvailable: 51%", True),
        ("maxUnavailable: 1", False),
        ("maxUnavailable: 0", True),
    ],
)
def test_a_new_budget_counts_the_pods_that_run(rule: str, broken: bool) -> None:
    spec = f"{rule}, selector: {{matchLabels: {{a: b}}}}"
    budget = f"---\nkind: PodDisruptionBudget\nmetadata: {{name: b}}\nspec: {{{spec}}}\n"
    two = [pod(name, "n1", meta=WEB) for name in ("one", "two")]
    said = ask("p", node("n1", 2), *two, budget, pod("p", spec="priority: 1"))
    assert any("violates PodDisruptionBudget" in remark for remark in said.remarks) == broken


def test_devices_that_the_profile_does_not_know_are_remarked() -> None:
    claiming = pod("p", spec="resourceClaims: [{name: gpu, resourceClaimName: one}]")
    remark = "whether a node has devices for the pod's resourceClaims (gpu) was not checked"
    assert remark in ask("p", node("n1"), claiming, kubernetes="1.30").remarks


def test_nothing_is_missing_that_does_not_matter() -> None:
    assert ask("p", node("n1"), node("n2"), pod("q", "n1"), pod("p")).missing == ()


def template(kind: str, version: str, spec: str = "", cpu: int = 1) -> str:
    main = f"{{name: m, image: i, resources: {{requests: {{cpu: {cpu}}}}}}}"
    body = f"metadata: {{labels: {{a: b}}}}, spec: {{containers: [{main}]}}"
    return (
        f"---\napiVersion: {version}\nkind: {kind}\nmetadata: {{name: web}}\n"
        f"spec: {{selector: {{matchLabels: {{a: b}}}}, template: {{{body}}}, {spec}}}\n"
    )


@pytest.mark.parametrize(
    "name", ["deployment/web", "deploy/web", "deployments.apps/web", "default/deployment/web", "web"]
)
def test_a_workload_stands_for_its_next_pod(name: str) -> None:
    said = ask(name, node("n1"), node("n2", 2), template("Deployment", "apps/v1", cpu=3))
    assert said.answer == Mentions("next pod", "Deployment default/web", "n1", "only")


def test_the_next_pod_of_a_stateful_set_comes_with_its_claim() -> None:
    spec = "accessModes: [ReadWriteOnce], storageClassName: lazy, resources: {requests: {storage: 1Gi}}"
    claims = f"volumeClaimTemplates: [{{metadata: {{name: d}}, spec: {{{spec}}}}}]"
    lazy = "---\nkind: StorageClass\nmetadata: {name: lazy}\nprovisioner: x\nvolumeBindingMode: WaitForFirstConsumer\n"
    said = ask("sts/web", node("n1"), pod("web-0", "n1"), lazy, template("StatefulSet", "apps/v1", claims))
    assert (said.pod.key, said.decision.node) == ("default/web-1", "n1")


def test_the_pods_of_a_daemon_set_take_no_room_from_each_other() -> None:
    own = "ownerReferences: [{apiVersion: apps/v1, kind: DaemonSet, name: web, uid: u, controller: true}]"
    said = ask("ds/web", node("n1", 1), pod("web-x", "n1", meta=own), template("DaemonSet", "apps/v1"))
    assert said.answer == Mentions("DaemonSet default/web", "every", "1 node")
    said = ask("ds/web", node("n1"), node("n2", spec=TAINT), template("DaemonSet", "apps/v1"))
    assert said.answer == Mentions("not on n2", "own=team:NoSchedule", "toleration")


def test_a_new_revision_is_not_said_to_be_missing() -> None:
    said = ask("web", node("n1"), node("n2"), template("Deployment", "apps/v1"))
    assert (said.decision.feasible, said.missing) == (2, ())


@pytest.mark.parametrize("kind", ["Job", "CronJob"])
def test_jobs_have_pods_too(kind: str) -> None:
    pods = "template: {spec: {restartPolicy: Never, containers: [{name: m, image: i}]}}"
    spec = pods if kind == "Job" else f'schedule: "* * * * *", jobTemplate: {{spec: {{{pods}}}}}'
    manifest = f"---\napiVersion: batch/v1\nkind: {kind}\nmetadata: {{name: tidy}}\nspec: {{{spec}}}\n"
    assert ask("tidy", node("n1"), manifest).decision.node == "n1"


REPLICAS = {
    "all fit": (("Deployment", "replicas: 3"), Mentions("0 of 3", "other 3")),
    "some fit": (
        ("StatefulSet", "replicas: 9"),
        Mentions("0 of 9", "4 more", "4 on n1", "0/1 nodes are available: 1 Insufficient cpu"),
    ),
    "none is wanted": (("Deployment", "replicas: 0"), Mentions("Deployment web", "no pods")),
}


@pytest.mark.parametrize("case", REPLICAS)
def test_a_workload_is_told_how_many_of_its_pods_fit(case: str) -> None:
    (kind, spec), facts = REPLICAS[case]
    said = ask("web", node("n1"), template(kind, "apps/v1", spec))
    assert said.remarks[0] == facts
    assert said.decision.node == "n1"


def test_a_name_without_a_namespace_is_found_where_it_is_the_only_one() -> None:
    assert ask("p", node("n1"), pod("p").replace("default", "shop")).pod.key == "shop/p"
    with pytest.raises(InputError, match="did you mean 'deployment/web'"):
        ask("deployment/wep", node("n1"), template("Deployment", "apps/v1"))


def test_one_more_node_is_tried_with_the_pods_that_every_node_has() -> None:
    daemon = "ownerReferences: [{apiVersion: apps/v1, kind: DaemonSet, name: d, uid: u, controller: true}]"
    cluster = (node("n1"), pod("agent", "n1", meta=daemon), pod("q", "n1", cpu="3"))
    assert ask("p", *cluster, pod("p", cpu="3")).another_node == {"n1": ()}
    (obstacle,) = ask("p", *cluster, pod("p", cpu="4")).another_node["n1"]
    assert "3000m of 4000m" in obstacle.remedies[0]
    assert ask("p", node("n1", spec="unschedulable: true"), pod("p")).another_node == {"n1": ()}, "it comes uncordoned"


def test_facts_are_not_checked_as_new_objects_are() -> None:
    odd = pod("odd", "n1", spec="dnsPolicy: Newer", meta="uid: u1")
    said = ask("p", node("n1"), odd, pod("p"))
    assert said.decision.node == "n1"
    with pytest.raises(InputError, match="dnsPolicy"):
        ask("p", node("n1"), pod("p", spec="dnsPolicy: Newer"))


def test_a_manifest_beside_an_export_is_taken_instead_of_the_cluster_s_object() -> None:
    live = template("Deployment", "apps/v1", cpu=1).replace("name: web}", "name: web, uid: u, namespace: default}", 1)
    new = template("Deployment", "apps/v1", cpu=9)
    objects = [*read_manifests(node("n1") + live), *read_manifests(new)]
    said = explain_objects(objects, "deployment/web")
    assert said.decision.node is None
    assert Mentions("Deployment default/web", "manifest", "not", "cluster") in said.notes


def test_the_nodes_say_which_version_decides() -> None:
    nodes = node("n1", status="nodeInfo: {kubeletVersion: v1.36.1-eks-x}")
    init = "initContainers: [{name: s, image: i, restartPolicy: Always, " + PORT + "}]"
    assert ask("p", nodes, pod("q", "n1", spec=init), pod("p", container=PORT)).decision.node is None
