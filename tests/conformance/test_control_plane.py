"""The fixture that runs the real control plane."""

import time

import pytest

pytestmark = pytest.mark.slow


def test_a_deployment_is_scheduled_and_survives_a_restart_of_the_api_server(control_plane):
    control_plane.start_scheduler()
    control_plane.start_controller_manager()
    control_plane.add_node("n0", {"cpu": "4", "memory": "8Gi"})
    labels = {"app": "web"}
    template = {"metadata": {"labels": labels}, "spec": {"containers": [{"name": "c", "image": "nginx"}]}}
    spec = {"replicas": 2, "selector": {"matchLabels": labels}, "template": template}
    control_plane.request(
        "POST", "/apis/apps/v1/namespaces/default/deployments", {"metadata": {"name": "web"}, "spec": spec}
    )

    def nodes():
        return [pod["spec"].get("nodeName") for pod in control_plane.request("GET", "/api/v1/pods")["items"]]

    deadline = time.monotonic() + 60
    while nodes() != ["n0", "n0"] and time.monotonic() < deadline:
        time.sleep(0.1)
    assert nodes() == ["n0", "n0"]
    control_plane.stop_apiserver()
    with pytest.raises(OSError):
        nodes()
    control_plane.start_apiserver()
    assert nodes() == ["n0", "n0"]
