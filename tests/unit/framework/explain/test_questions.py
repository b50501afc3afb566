"""The questions people ask about a pod in a cluster, by kind, and the sentence that answers each."""

from __future__ import annotations

import pytest

from ksched.errors import InputError
from ksched.framework.explain.explanation import Explanation
from ksched.inspection.manifests.explain import explain_objects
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


ANSWERS: dict[str, tuple[tuple[str, ...], str]] = {
    "no node offers a device": (
        (node("n1"), node("n2"), pod("p", container="resources: {limits: {nvidia.com/gpu: 2}}", cpu="")),
        "default/p is pending: no node offers nvidia.com/gpu",
    ),
    "nodes offer another device of the vendor": (
        (
            node("n1").replace("pods: 110", "pods: 110, x.io/half-gpu: 2"),
            pod("p", cpu="", container="resources: {limits: {x.io/gpu: 1}}"),
        ),
        "default/p is pending: no node offers x.io/gpu, but there is x.io/half-gpu",
    ),
    "one filter rejects every node": (
        (node("n1", 1), node("n2", spec=TAINT), pod("q", "n1"), pod("p", spec="nodeSelector: {disk: fast}")),
        "default/p is pending: all 2 nodes fail NodeAffinity; on n1, nodeSelector: the node needs label disk=fast, it "
        "has none",
    ),
    "a node that is not ready": (
        (node("n1", spec="taints: [{key: node.kubernetes.io/not-ready, effect: NoSchedule}]"), pod("p")),
        "default/p is pending: the only node is n1: the node must become ready: its kubelet reports that it is not",
    ),
    "a pod that has ended": (
        (node("n1"), pod("p", "n1") + "status: {phase: Succeeded}\n"),
        "default/p has ended (Succeeded) and takes no room any more",
    ),
    "no node has enough of one resource": (
        (node("n1"), node("n2", 2), pod("p", cpu="6")),
        "default/p is pending: no node has 6 cpu: the largest has 4",
    ),
    "two things are wrong on every node": (
        (node("n1"), node("n2"), pod("p", cpu="6", spec="nodeSelector: {disk: fast}")),
        "default/p is pending: no node has 6 cpu: the largest has 4; every node fails NodeAffinity too",
    ),
    "the only node that would take it is full": (
        (node("n1", 2), node("n2", spec=TAINT), pod("p", cpu="3")),
        "default/p is pending: n1, the only node that may take it, has 2 cpu free and the pod requests 3; "
        "elsewhere, as on n2, the pod does not tolerate taint own=team:NoSchedule: add a toleration, or remove the "
        "taint",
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
        "default/p is pending: it may only run on n7, and there is no such node",
    ),
    "a gate": (
        (node("n1"), pod("p", spec="schedulingGates: [{name: example.com/wait}]")),
        "default/p is gated: the scheduler does not look at it until its scheduling gate example.com/wait is removed",
    ),
    "a domain that the pod cannot use counts as empty": (
        (
            node("n1", labels=f"{ZONE}: z1"),
            node("n2", labels=f"{ZONE}: z2", spec=TAINT),
            pod("q", "n1", meta=WEB),
            pod("p", meta=WEB, spec=spread()),
        ),
        f"default/p is pending: the nearest of 2 nodes is n1: {ZONE}=z1 has 1 matching pod(s) and {ZONE}=z2 has 0: one "
        f"more breaks maxSkew 1; {ZONE}=z2 counts although its taints keep the pod away, "
        "unless nodeTaintsPolicy is Honor",
    ),
    "too few domains": (
        (node("n1", labels=f"{ZONE}: z1"), pod("q", "n1", meta=WEB), pod("p", meta=WEB, spec=spread(minDomains="3"))),
        f"default/p is pending: the only node is n1: {ZONE}=z1 has 1 matching pod(s), and with 1 domain(s) of "
        f"minDomains 3 the fewest count as 0: one more breaks maxSkew 1; it takes nodes with another {ZONE}",
    ),
    "pods of the old revision count": (
        (
            node("n1", labels=f"{ZONE}: z1"),
            node("n2", 1, f"{ZONE}: z2"),
            *(pod(f"q{i}", "n1", meta="labels: {a: b, pod-template-hash: old}") for i in range(2)),
            pod("full", "n2"),
            pod("p", meta="labels: {a: b, pod-template-hash: new}", spec=spread()),
        ),
        "default/p is pending: n2, the only node that may take it, has 0 cpu free and the pod requests 1; "
        f"elsewhere, as on n1, {ZONE}=z1 has 2 matching pod(s) and {ZONE}=z2 has 0: one more "
        "breaks maxSkew 1; 2 of another revision, which matchLabelKeys: [pod-template-hash] would leave out",
    ),
    "preemption by a pod of a class that every cluster has": (
        (node("n1", 1), pod("low", "n1"), pod("p", spec="priorityClassName: system-node-critical")),
        "default/p is pending: no node has 1 cpu free; the nearest is n1 with 0; preemption makes room on n1 by "
        "evicting default/low",
    ),
    "preemption": (
        (node("n1", 1), pod("low", "n1"), pod("p", spec="priority: 10")),
        "default/p is pending: no node has 1 cpu free; the nearest is n1 with 0; preemption makes room on n1 by "
        "evicting default/low",
    ),
    "what outweighs what": (
        (node("n1", 8), node("n2"), pod("p")),
        "default/p goes to n1: 9 points ahead of n2 (NodeResourcesFit +6, NodeResourcesBalancedAllocation +3)",
    ),
    "a pod that names its node": (
        (node("n1", spec=TAINT), node("n2"), pod("p", "n1")),
        "default/p is on n1 and stays there (spec.nodeName is set); asked now, the scheduler would choose n2: the "
        "only node that takes it",
    ),
    "a pod that bypasses the scheduler its claim waits for": (
        (node("n1"), pod("p", "n1", spec=CLAIM), claim("lazy"), storage_class("lazy")),
        "default/p is bound to n1 and does not start: claim data has no volume, and only the scheduler has it made "
        "(WaitForFirstConsumer), which spec.nodeName bypasses: choose the node by a nodeSelector instead",
    ),
    "a pod that names a node that is gone": (
        (node("n1"), pod("p", "n11")),
        "default/p is bound to n11 and does not start: there is no node n11; did you mean n1?",
    ),
    "a container that cannot start": (
        (
            node("n1"),
            pod("p", "n1") + "status: {phase: Pending, containerStatuses: [{name: main, state: " + PULL + "}]}\n",
        ),
        "default/p is bound to n1 and does not start: container main waits: ImagePullBackOff",
    ),
    "the nodes that have the devices are tainted": (
        (
            node("n1", spec=TAINT, status="capacity: {nvidia.com/gpu: 1}").replace(
                "pods: 110", "pods: 110, x.io/gpu: 1"
            ),
            node("n2"),
            pod("p", cpu="", container="resources: {limits: {x.io/gpu: 1}}"),
        ),
        "default/p is pending: the nearest of 2 nodes is n1: the pod does not tolerate taint own=team:NoSchedule: add "
        "a toleration, or remove the taint",
    ),
    "a new volume and a new claim": (
        (node("n1"), volume("own"), claim("own", size=1), pod("p", spec=CLAIM)),
        "default/p goes to n1: the only node that takes it",
    ),
    "a new claim without a class where one is the default": (
        (node("n1"), claim(), storage_class("lazy", more=DEFAULT_CLASS), pod("p", spec=CLAIM)),
        "default/p goes to n1: the only node that takes it",
    ),
    "an ephemeral volume, whose claim comes with the pod": (
        (node("n1"), storage_class("lazy"), pod("p", spec=SCRATCH)),
        "default/p goes to n1: the only node that takes it",
    ),
    "a claim that is known to wait": (
        (
            node("n1"),
            claim("now") + "status: {phase: Pending}\n",
            storage_class("now", "Immediate"),
            pod("p", spec=CLAIM),
        ),
        "default/p is pending: pod has unbound immediate PersistentVolumeClaims",
    ),
    "room that is kept for another pod": (
        (node("n1", 1), pod("high", spec="priority: 9") + "status: {nominatedNodeName: n1}\n", pod("p")),
        "default/p is pending: the only node is n1: room on the node is kept for default/high: it would have to go "
        "elsewhere, or the pod have a higher priority",
    ),
    "no claims in the export": (
        (node("n1"), pod("p", spec=CLAIM)),
        "nothing can be said about default/p yet: no PersistentVolumeClaims in the manifests: the pod uses data",
    ),
}


@pytest.mark.parametrize("question", ANSWERS)
def test_the_first_sentence_answers(question: str) -> None:
    manifests, sentence = ANSWERS[question]
    assert ask("p", *manifests).answer == sentence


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


REMARKS: dict[str, tuple[tuple[str, ...], str]] = {
    "a claim for one node that another pod uses": (
        (
            node("n1", 1, f"{ZONE}: east"),
            node("n2", 4, f"{ZONE}: east"),
            bound_claim(),
            pod("old", "n1", spec=CLAIM),
            pod("p", spec=CLAIM),
        ),
        "the volume cannot be attached to n2 before that pod ends",
    ),
    "a claim for one pod that another pod uses": (
        (
            node("n1", labels=f"{ZONE}: east"),
            bound_claim("ReadWriteOncePod"),
            pod("old", "n1", spec=CLAIM),
            pod("p", spec=CLAIM),
        ),
        "claim data is ReadWriteOncePod, and default/old uses it on n1: the pod waits until that one ends",
    ),
    "the choice between victims": (
        (
            node("n1", 1),
            node("n2", 1),
            pod("high", "n1", spec="priority: 5"),
            pod("low", "n2", spec="priority: 2"),
            pod("p", spec="priority: 10"),
        ),
        "n2 gives up pods of lower priority than the other nodes where preemption would help; n1 would lose "
        "default/high (priority 5)",
    ),
    "a priority too low to preempt": (
        (node("n1", 1), pod("q", "n1"), pod("p")),
        "preemption finds no victims on n1: no pod there has a priority below this one's 0; a higher one would help",
    ),
    "a budget that preemption breaks": (
        (
            node("n1", 1),
            pod("low", "n1", meta=WEB),
            pod("p", spec="priority: 10"),
            "---\nkind: PodDisruptionBudget\nmetadata: {name: keep}\nspec: {selector: {matchLabels: {a: b}}}\n",
        ),
        "evicting default/low from n1 breaks PodDisruptionBudget default/keep, which allows 0 disruptions",
    ),
    "a node that counts as fuller than its requests say": (
        (
            node("n1"),
            node("n2"),
            *(pod(f"idle{i}", "n1", cpu="") for i in range(9)),
            pod("busy", "n2", cpu="500m"),
            pod("p"),
        ),
        "n1 has 0m cpu requested and counts as 900m",
    ),
    "a pod that passed the scheduler by": (
        (node("n1", spec=TAINT), node("n2"), pod("p", "n1")),
        "a pod that is created with spec.nodeName bypasses the scheduler; the kubelet only checks resources",
    ),
    "a claim of a class that does not exist": (
        (node("n1"), claim("fats"), storage_class("fast"), pod("p", spec=CLAIM)),
        "claim data names StorageClass fats, which does not exist (did you mean fast?)",
    ),
    "a claim without a class": (
        (node("n1"), claim(), storage_class("fast"), pod("p", spec=CLAIM)),
        "claim data names no StorageClass, and none is the default",
    ),
    "a volume that is too small for the claim": (
        (
            node("n1"),
            claim("own"),
            storage_class("own", provisioner="kubernetes.io/no-provisioner"),
            volume("own"),
            pod("p", spec=CLAIM),
        ),
        "claim data: volume disk has 1Gi of the 2Gi it wants",
    ),
    "a class that makes volumes elsewhere": (
        (
            node("n1", labels=f"{ZONE}: z1"),
            claim("lazy"),
            storage_class("lazy")
            + f"allowedTopologies: [{{matchLabelExpressions: [{{key: {ZONE}, values: [z2]}}]}}]\n",
            pod("p", spec=CLAIM),
        ),
        f"claim data: StorageClass lazy makes volumes only where {ZONE} in (z2)",
    ),
    "a priority that evicts no pod": (
        (node("n1", 1), pod("q", "n1"), pod("p", spec="priority: 9, preemptionPolicy: Never")),
        "the pod has priority 9 and preemptionPolicy Never: it waits, and evicts no other pod",
    ),
    "a label that no node has": (
        (node("n1", labels="disk: ssd"), pod("p", spec="nodeSelector: {disk: sdd}")),
        "no node has label disk=sdd; there is disk=ssd",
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
        "no node has label tier=a or b",
    ),
    "pods that use more than they request": (
        (node("n1"), node("n2"), pod("idle", "n1", cpu=""), pod("busy", "n2"), pod("p")),
        "most pods on n1 request no cpu: the scheduler looks at requests, not at what pods use",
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
        "n2 breaks fewer disruption budgets than the other nodes where preemption would help; n1 would lose "
        "default/kept (priority 0), which PodDisruptionBudget default/keep protects",
    ),
    "fewer victims": (
        (
            node("n1", 2),
            node("n2", 2),
            *(pod(name, "n1") for name in ("a", "b")),
            pod("c", "n2", cpu="2"),
            pod("p", cpu="2", spec="priority: 10"),
        ),
        "n2 gives up fewer pods than the other nodes",
    ),
    "cores that are meant as thousandths": ((node("n1"), pod("p", cpu="500")), "cpu: 500 means 500 cores"),
    "a toleration that is taken for a wish": (
        (node("n1", spec=TAINT), node("n2", 8), pod("p", spec="tolerations: [{key: own, operator: Exists}]")),
        "tolerations only allow n1: a nodeSelector or node affinity would draw the pod there",
    ),
    "a pod that does not end": (
        (node("n1", spec=UNREACHABLE), pod("p", "n1", meta='deletionTimestamp: "2026-01-01T00:00:00Z"')),
        "the pod is being deleted, but n1 does not report: it stays until the node is back",
    ),
    "a pod that waits for its victims": (
        (
            node("n1", 1),
            pod("old", "n1", meta='deletionTimestamp: "2026-01-01T00:00:00Z"') + EVICTED,
            pod("p", spec="priority: 9") + "status: {nominatedNodeName: n1}\n",
        ),
        "the pod is nominated to n1: it waits there for pods to end",
    ),
    "a static pod": (
        (node("n1", spec=TAINT), pod("p", "n1", meta="annotations: {kubernetes.io/config.mirror: x}")),
        "it is a static pod: the kubelet of n1 runs it from a file",
    ),
    "a running pod whose node changed": (
        (node("n1", spec=TAINT), pod("p", "n1") + "status: {phase: Running}\n"),
        "running pods are not moved",
    ),
    "pods that are about to leave": (
        (node("n1", 1), pod("old", "n1", meta='deletionTimestamp: "2026-01-01T00:00:00Z"'), pod("p")),
        "on n1 default/old is being deleted: 1000m cpu",
    ),
}


@pytest.mark.parametrize("matter", REMARKS)
def test_what_the_scheduler_does_not_say_is_remarked(matter: str) -> None:
    manifests, remark = REMARKS[matter]
    assert remark in "\n".join(ask("p", *manifests).remarks)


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
    assert said.remarks[0].startswith("devices of ResourceSlice gpus have bindingConditions")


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
    assert any("breaks PodDisruptionBudget" in remark for remark in said.remarks) == broken


def test_devices_that_the_profile_does_not_know_are_remarked() -> None:
    claiming = pod("p", spec="resourceClaims: [{name: gpu, resourceClaimName: one}]")
    remark = "whether a node has devices for the pod's resourceClaims (gpu) was not looked at"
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
    "all fit": (("Deployment", "replicas: 3"), "0 of 3 pods have a node; there is room for the other 3"),
    "some fit": (
        ("StatefulSet", "replicas: 9"),
        "0 of 9 pods have a node; there is room for 4 more (4 on n1), then 0/1 nodes are available: 1 Insuff",
    ),
    "none is wanted": (("Deployment", "replicas: 0"), "Deployment web wants no pods at all"),
}


@pytest.mark.parametrize("case", REPLICAS)
def test_a_workload_is_told_how_many_of_its_pods_fit(case: str) -> None:
    (kind, spec), sentence = REPLICAS[case]
    said = ask("web", node("n1"), template(kind, "apps/v1", spec))
    assert said.remarks[0].startswith(sentence)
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
    assert "free are 3000m of 4000m" in obstacle.remedies[0]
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
