"""What an api-server does to new pods before a scheduler sees them: defaults, overhead, refusals."""

from __future__ import annotations

import pytest

from ksched.experiments.inspection.manifests.explain import explain_objects
from ksched.framework.explain.explanation import Explanation
from ksched.objects import read_manifests
from ksched.objects.core.limits import OF_ADMISSION
from tests.unit.framework.explain.test_questions import node, pod, template
from tests.unit.messages import Mentions


def ask(*manifests: str, name: str = "p") -> Explanation:
    return explain_objects(read_manifests("".join(manifests), also=OF_ADMISSION), name, kubernetes="1.36")


def limit_range(item: str) -> str:
    return f"---\nkind: LimitRange\nmetadata: {{name: lr}}\nspec: {{limits: [{{type: Container, {item}}}]}}\n"


def quota(hard: str, used: str = "", more: str = "") -> str:
    status = f"status: {{used: {{{used}}}}}\n" if used else ""
    return f"---\nkind: ResourceQuota\nmetadata: {{name: q}}\nspec: {{hard: {{{hard}}}, {more}}}\n{status}"


KATA = (
    "---\napiVersion: node.k8s.io/v1\nkind: RuntimeClass\nmetadata: {name: kata}\nhandler: kata\n"
    "overhead: {podFixed: {cpu: 500m}}\nscheduling: {nodeSelector: {kata: yes-please}}\n"
)


@pytest.mark.parametrize(
    ("item", "cpu"),
    [
        ("defaultRequest: {cpu: 2}, default: {cpu: 3}", 2000),
        ("default: {cpu: 3}, max: {cpu: 9}", 3000),
        ("max: {cpu: 9}, min: {cpu: 1}", 9000),
        ("min: {cpu: 1}", 1000),
    ],
)
def test_a_limit_range_gives_requests_to_containers_without(item: str, cpu: int) -> None:
    said = ask(node("n1"), limit_range(item), pod("p", cpu=""))
    assert said.pod.requests["cpu"] == cpu
    assert Mentions("LimitRange", f"cpu {cpu}m", "0m") in said.remarks


def test_a_runtime_class_adds_its_overhead_and_chooses_nodes() -> None:
    kata = pod("p", cpu="3600m", spec="runtimeClassName: kata")
    said = ask(node("n1", 8), node("n2", labels="kata: yes-please"), KATA, kata)
    assert said.answer == Mentions("default/p", "pending", "n2", "4 cpu free")
    assert said.pod.requests["cpu"] == 4100
    assert [one.resources for one in ask(node("n1"), kata).missing] == ["runtimeclasses"]


REFUSALS = {
    "a quota that is used up": (
        quota("requests.cpu: 2", "requests.cpu: 1500m"),
        "exceeded quota: q, requested: requests.cpu=1, used: requests.cpu=1500m, limited: requests.cpu=2",
    ),
    "a quota without a status": (
        quota("pods: 1") + pod("q", "n1"),
        "exceeded quota: q, requested: pods=1, used: pods=1, limited: pods=1",
    ),
    "a quota for what the pod does not say": (
        quota("limits.cpu: 9"),
        "failed quota: q: must specify limits.cpu for: main",
    ),
    "a quota for other pods": (quota("pods: 0", more="scopes: [BestEffort]"), None),
    "a limit above the range": (
        limit_range("max: {cpu: 500m}"),
        'spec.containers[0].resources.requests: Invalid value: "1": must be less than or equal to cpu limit of 500m',
    ),
    "a request below the range": (
        limit_range("min: {cpu: 2}"),
        "minimum cpu usage per Container is 2, but request is 1",
    ),
    "a range for whole pods": (
        limit_range("max: {cpu: 500m}").replace("Container", "Pod"),
        "maximum cpu usage per Pod is 500m.  No limit is specified",
    ),
    "a ratio of limit to request": (
        limit_range("default: {cpu: 3}, maxLimitRequestRatio: {cpu: 2}"),
        "cpu max limit to request ratio per Container is 2, but provided ratio is 3.000000",
    ),
    "a scoped quota": (
        quota("pods: 0", more="scopes: [NotBestEffort]"),
        "exceeded quota: q, requested: pods=1, used: pods=0, limited: pods=0",
    ),
    "a class that does not exist": (
        "---\napiVersion: scheduling.k8s.io/v1\nkind: PriorityClass\nmetadata: {name: golden}\nvalue: 1\n",
        "no PriorityClass with name gold was found; did you mean golden?",
    ),
}


@pytest.mark.parametrize("case", REFUSALS)
def test_a_pod_that_is_never_created_is_said_to_be_refused(case: str) -> None:
    policy, why = REFUSALS[case]
    named = "priorityClassName: gold" if "PriorityClass" in policy else ""
    assert ask(node("n1"), policy, pod("p", spec=named)).refused == why
    assert ask(node("n1"), policy, pod("p", spec=named, meta="uid: u")).refused is None, "it exists"


def test_devices_need_a_limit_in_a_cluster_but_are_placed_without() -> None:
    said = ask(node("n1").replace("pods: 110", "pods: 110, x.io/gpu: 1"), pod("p", cpu="1, x.io/gpu: 1"))
    assert (said.state, said.remarks) == ("placed", (Mentions("limit", "x.io/gpu", "main"),))


def test_the_quota_explains_a_deployment_without_pods() -> None:
    said = ask(node("n1"), quota("pods: 0"), template("Deployment", "apps/v1"), name="web")
    assert said.answer == Mentions("refuses", "Deployment default/web", "exceeded quota: q")


@pytest.mark.parametrize(
    ("other", "refusal", "warns"),
    [
        ("{kind: Node, metadata: {name: n2}}", None, True),
        ("{kind: Namespace, metadata: {name: shop}}", None, False),
        ("{kind: Namespace, metadata: {name: web}}", 'namespaces "shop" not found', False),
        ("{kind: Namespace, metadata: {name: shop}, status: {phase: Terminating}}", Mentions("terminated"), False),
        ("{kind: Pod, metadata: {name: o, namespace: shop, uid: u}, spec: {containers: [{name: c}]}}", None, False),
    ],
)
def test_a_new_pod_needs_its_namespace(other: str, refusal: object, warns: bool) -> None:
    new = "{kind: Pod, metadata: {name: p, namespace: shop}, spec: {containers: [{name: c, image: i}]}}"
    answer = ask(node("n1"), f"---\n{other}\n---\n{new}\n")
    assert answer.refused == refusal
    assert any(missing.resources == "namespaces" for missing in answer.missing) == warns


@pytest.mark.parametrize("more", ["", ", priority: 5"])
def test_an_unlisted_priority_class_is_a_warning(more: str) -> None:
    spec = f"{{containers: [{{name: c, image: i}}], priorityClassName: high{more}}}"
    answer = ask(node("n1"), f"---\n{{kind: Pod, metadata: {{name: p}}, spec: {spec}}}\n")
    assert (answer.decision.node, [missing.resources for missing in answer.missing]) == ("n1", ["priorityclasses"])
