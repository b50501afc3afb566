"""What the subresources of pods may change."""

import pytest

from ksched.objects import parse
from ksched.objects.validation.field_errors import FieldErrors
from ksched.objects.validation.pod_updates import check_ephemeral_update, check_resize

BURSTABLE = ("Burstable", "Burstable")


def container(name="c", cpu="1", **fields):
    return {"name": name, "image": "i", "resources": {"requests": {"cpu": cpu}}, **fields}


def pod(*containers, status=None, **spec):
    return parse({"kind": "Pod", "spec": {"containers": containers or [container()], **spec}, "status": status or {}})


def resize(old, new, qos=BURSTABLE):
    errors = FieldErrors()
    check_resize(errors, new, old, qos)
    return errors.messages


def test_cpu_can_change():
    assert resize(pod(), pod(container(cpu="2"))) == ()


MUTABLE = "only cpu and memory resources are mutable"
RUNNING = {"containerStatuses": [{"name": "c", "state": {"running": {}}}]}
REFUSED = [
    (pod(), pod(container(resources={})), "spec.containers[0].resources.requests: Forbidden: resource requests cannot"),
    (pod(), pod(container("d")), "spec.containers[0].name: Forbidden: containers may not be renamed or reordered on"),
    (pod(), pod(container(), container("d")), "spec.containers: Forbidden: containers may not be added or removed on"),
    (pod(), pod(container(resizePolicy=[{"resourceName": "cpu"}])), f"spec: Forbidden: {MUTABLE}"),
    (
        pod(resources={"limits": {"cpu": "1"}}),
        pod(),
        "spec.resources: Forbidden: pod-level resources cannot be removed",
    ),
    (pod(status=RUNNING), pod(), "spec: Forbidden: Pod running on node without support for resize"),
    (pod(os={"name": "windows"}), pod(), ": Forbidden: windows pods cannot be resized"),
]


@pytest.mark.parametrize(("old", "new", "message"), REFUSED)
def test_a_resize_is_refused(old, new, message):
    assert [found[: len(message)] for found in resize(old, new)] == [message]


def test_a_resize_keeps_the_class():
    text = 'spec: Invalid value: "Burstable": Pod QOS Class may not change as a result of resizing'
    assert resize(pod(status={"qosClass": "Burstable"}), pod(), ("Guaranteed", "Burstable")) == (text,)


def test_ephemeral_containers_are_only_added():
    def update(old, new):
        errors = FieldErrors()
        check_ephemeral_update(errors, pod(ephemeralContainers=new), pod(ephemeralContainers=old))
        return [error.body.splitlines()[0] for error in errors.found]

    shell = {"name": "sh", "image": "i"}
    assert update([], [shell]) == []
    assert update([shell], []) == ['Forbidden: existing ephemeral containers "sh" may not be removed']
    changed = update([shell], [{**shell, "image": "j"}])
    assert changed == ['Forbidden: existing ephemeral containers "sh" may not be changed']
