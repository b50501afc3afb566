"""External programs: tests skip if one is not on PATH, or fail if KSCHED_REQUIRE_PROGRAMS is set."""

import os
import shutil

import pytest

CONDA_PACKAGES = {
    "kubectl": "kubernetes-client",
    "etcd": "etcd",
    "kube-apiserver": "kubernetes-server",
    "kube-scheduler": "kubernetes-server",
    "kube-controller-manager": "kubernetes-server",
}


def require(programs):
    for program in programs:
        if shutil.which(program) is None:
            reason = f"{program} is not on PATH; conda-forge has it as {CONDA_PACKAGES[program]}"
            if os.environ.get("KSCHED_REQUIRE_PROGRAMS"):
                pytest.fail(reason, pytrace=False)
            pytest.skip(reason)


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_setup(item):
    require(program for mark in item.iter_markers("needs") for program in mark.args)


@pytest.fixture
def control_plane(tmp_path):
    """A new etcd and kube-apiserver on loopback. It starts kube-scheduler and kube-controller-manager on request."""
    from ksched.conformance.control_plane import PROGRAMS, ControlPlane

    require(PROGRAMS)
    with ControlPlane(tmp_path / "control-plane") as plane:
        yield plane
