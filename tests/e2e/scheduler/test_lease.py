"""The lease of ``ksched scheduler`` at a real kube-apiserver, while a slow plugin works through a backlog."""

from __future__ import annotations

import json
import time

import pytest
import yaml

from tests import live_cluster as live
from tests.live_cluster import NAME, PODS, pod

pytestmark = [pytest.mark.slow, pytest.mark.needs("kubectl")]
WAIT_S = 180
LEASE = f"ksched-{NAME}"
LEASES = "/apis/coordination.k8s.io/v1/namespaces/kube-system/leases"
SLOW = """
import time


class Slow:
    name = "Slow"

    def score(self, cycle, pod, nodes):
        time.sleep(2.5)
        return nodes.free("cpu") * 0
"""


def until(condition):
    deadline = time.monotonic() + WAIT_S
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.1)


def bound(plane) -> int:
    return sum("nodeName" in one["spec"] for one in plane.request("GET", PODS)["items"])


def start_scheduler(plane, plugin: str):
    (plane.folder / "slow.py").write_text(plugin)
    plugins = {"multiPoint": {"enabled": [{"name": "slow.py:Slow"}]}}
    profile = plane.folder / "profile.yaml"
    profile.write_text(yaml.safe_dump({"profiles": [{"schedulerName": NAME, "plugins": plugins}]}))
    arguments = ["scheduler", "--bind", "--kubeconfig", live.documented_account(plane), "--profile", profile]
    return live.start_ksched(plane.folder / "ksched.log", *arguments)


def test_sigterm_during_a_long_hook_releases_the_lease(control_plane) -> None:
    plane = control_plane
    for name in ("n0", "n1"):
        plane.add_node(name, {"cpu": "64"})
    plane.request("POST", PODS, pod("p", {"cpu": "1"}))
    scheduler = start_scheduler(plane, SLOW.replace("time.sleep(2.5)", "print('hangs', flush=True); time.sleep(999)"))
    try:
        until(lambda: scheduler.exit_code is not None or "hangs" in scheduler.tail())
    finally:
        scheduler.stop(WAIT_S)
    assert "told to stop" in scheduler.tail()
    assert not plane.request("GET", f"{LEASES}/{LEASE}")["spec"].get("holderIdentity")


def test_backlog_keeps_the_lease_and_a_lost_lease_stops_bindings(control_plane) -> None:
    plane = control_plane
    for name in ("n0", "n1"):
        plane.add_node(name, {"cpu": "64"})
    for number in range(20):
        plane.request("POST", PODS, pod(f"p{number}", {"cpu": f"{100 + number}m"}))
    scheduler = start_scheduler(plane, SLOW)
    try:
        # Seven decisions outlast the renewal deadline and the lease.
        until(lambda: scheduler.exit_code is not None or bound(plane) >= 7)
        assert scheduler.exit_code is None, scheduler.tail()

        taken = {"spec": {"holderIdentity": "another", "leaseDurationSeconds": 600}}
        live.kubectl(plane, "patch", "-n", "kube-system", "lease", LEASE, "--type=merge", "-p", json.dumps(taken))
        before = bound(plane)
        until(lambda: scheduler.exit_code is not None)
    finally:
        scheduler.stop()
    assert "lost the lease" in scheduler.tail()
    # The next renewal, within two seconds, shows the loss. One decision may be under way and one may end until then.
    assert bound(plane) <= before + 2
    assert plane.request("GET", f"{LEASES}/{LEASE}")["spec"]["holderIdentity"] == "another"
