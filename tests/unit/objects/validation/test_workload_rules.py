"""What the api-server refuses in controllers of pods, and what it makes of them."""

import pytest

from ksched.objects import default, parse
from ksched.objects.kinds import DECLARED, violations
from ksched.objects.machinery.kind import Kind

TEMPLATE = {"metadata": {"labels": {"a": "b"}}, "spec": {"containers": [{"name": "c", "image": "i"}]}}


def made(kind, **spec):
    base = {"selector": {"matchLabels": {"a": "b"}}, "template": TEMPLATE}
    return default(parse({"kind": kind, "metadata": {"name": "w"}, "spec": {**base, **spec}}))


def kind_of(obj) -> Kind:
    return DECLARED[type(obj)]


def stored(obj):
    prepared = kind_of(obj).prepare(obj)
    return prepared.replaced(metadata=prepared.metadata.replaced(resource_version="1"))


RULES = [
    (
        "Deployment",
        {"strategy": {"type": "Recreate", "rollingUpdate": {}}},
        "spec.strategy.rollingUpdate: Forbidden: may not be specified when strategy `type` is 'Recreate'",
    ),
    (
        "Deployment",
        {"strategy": {"rollingUpdate": {"maxUnavailable": "130%"}}},
        'spec.strategy.rollingUpdate.maxUnavailable: Invalid value: "130%": must not be greater than 100%',
    ),
    ("ReplicaSet", {"selector": {}}, "spec.selector: Invalid value: {}: empty selector is invalid for deployment"),
    (
        "DaemonSet",
        {"updateStrategy": {"rollingUpdate": {"maxSurge": 1}}},
        "spec.updateStrategy.rollingUpdate.maxSurge: Invalid value: 1: may not be set when maxUnavailable is non-zero",
    ),
    (
        "StatefulSet",
        {"updateStrategy": {"type": "OnDelete", "rollingUpdate": {"partition": 1}}},
        'spec.updateStrategy.rollingUpdate: Invalid value: {"Partition":1,"MaxUnavailable":null}: only allowed for '
        "updateStrategy 'RollingUpdate'",
    ),
    (
        "StatefulSet",
        {"template": {**TEMPLATE, "spec": {**TEMPLATE["spec"], "activeDeadlineSeconds": 1}}},
        "spec.template.spec.activeDeadlineSeconds: Forbidden: activeDeadlineSeconds in StatefulSet is not Supported",
    ),
]


@pytest.mark.parametrize(("kind", "spec", "message"), RULES)
def test_rules(kind, spec, message):
    assert violations(made(kind, **spec)).messages == (message,)


def test_a_daemon_set_counts_the_changes_of_its_template():
    first = stored(made("DaemonSet"))
    key = "deprecated.daemonset.template.generation"
    assert first.metadata.annotations == {key: "1"}
    scheduled = made("DaemonSet", template={**TEMPLATE, "spec": {**TEMPLATE["spec"], "nodeSelector": {"a": "b"}}})
    assert kind_of(first).prepare_update(scheduled, first).metadata.annotations == {key: "2"}
    assert kind_of(first).prepare_update(made("DaemonSet", minReadySeconds=1), first).metadata.annotations == {key: "1"}


def test_most_of_a_stateful_set_stays():
    old = stored(made("StatefulSet"))
    new = stored(made("StatefulSet", serviceName="x"))
    assert [error.path for error in violations(new, old).found] == ["spec"]
    assert not violations(stored(made("StatefulSet", replicas=3)), old)


def test_numbers_of_a_status_fit_together():
    old = made("Deployment")
    new = old.replaced(status=old.status.replaced(replicas=1, ready_replicas=5))
    errors = violations(old)
    kind_of(old).status_rules(errors, new, old)
    assert errors.messages == ("status.readyReplicas: Invalid value: 5: cannot be greater than status.replicas",)
