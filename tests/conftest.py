"""The markers ``needs``, ``data``, ``sample``, ``release`` and ``deferred``, and the isolation of downloads.

Tests skip if a program that they need is not on PATH, or fail if KSCHED_REQUIRE_PROGRAMS is set.
"""

import gc
import os
import shutil
import socket
import sys
import tempfile
from collections import defaultdict
from importlib.util import find_spec
from pathlib import Path
from random import Random

import pytest

from ksched.common.garbage import raise_collection_threshold

PACKAGES = {
    "kubectl": "conda-forge's kubernetes-client",
    "etcd": "conda-forge's etcd",
    "kube-apiserver": "conda-forge's kubernetes-server",
    "kube-scheduler": "conda-forge's kubernetes-server",
    "kube-controller-manager": "conda-forge's kubernetes-server",
    "prometheus": "Debian's prometheus",
    "promtool": "Debian's prometheus",
    "chromium": "Debian's chromium",
    "ssconvert": "Debian's gnumeric",
    "pdflatex": "Debian's texlive-latex-recommended",
}
DEFERRED = set((Path(__file__).parent / "ci/deferred.txt").read_text(encoding="utf-8").splitlines())

# These need forkserver, signals and resource limits.
collect_ignore = ["docs/test_documents.py", "e2e/run/test_failures.py"] if sys.platform == "win32" else []


def pytest_addoption(parser):
    parser.addoption("--all-seeds", action="store_true", help="run every seed of the random sweeps")


def pytest_configure(config):
    raise_collection_threshold()
    os.environ.setdefault("OPENBLAS_THREAD_TIMEOUT", "20")  # idle BLAS threads would spin on the other workers' cores
    # Container images often set this. Every worker and every ksched that a test starts would compile all it imports.
    os.environ.pop("PYTHONDONTWRITEBYTECODE", None)
    sys.dont_write_bytecode = False
    if not hasattr(config, "workerinput"):  # the workers of xdist inherit the environment
        isolate_downloads(config)


@pytest.hookimpl(trylast=True)
def pytest_sessionfinish():
    # This collection reports unclosed resources. pytest and Python would go on to scan what is left several times.
    gc.collect()
    gc.freeze()


def isolate_downloads(config):
    """Keep all tests, and the programs that they start, from the public mirror and from the developer's cache."""
    # A port that is bound but not listening refuses connections, and no other program can take it.
    closed_port = socket.socket()
    closed_port.bind(("127.0.0.1", 0))
    config.add_cleanup(closed_port.close)
    os.environ["KSCHED_TRACE_MIRROR"] = f"http://127.0.0.1:{closed_port.getsockname()[1]}"
    direct_hosts = os.environ.get("no_proxy") or os.environ.get("NO_PROXY", "")
    os.environ["no_proxy"] = f"127.0.0.1,{direct_hosts}".rstrip(",")
    cache = tempfile.TemporaryDirectory(prefix="ksched-cache-", ignore_cleanup_errors=True)
    config.add_cleanup(cache.cleanup)
    os.environ["KSCHED_CACHE"] = cache.name


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(config, items):
    """Mark the cases outside a ``sample`` as ``release``, up to its limit, and all of these as ``slow``."""
    sampled = defaultdict(list)
    for item in items:
        if mark := item.get_closest_marker("sample"):
            sampled[item.nodeid.partition("[")[0], mark.args[0], mark.kwargs.get("release")].append(item)
    surplus = set()
    for (_, size, limit), cases in sampled.items():
        kept = {number * len(cases) // size for number in range(size)}
        others = [case for number, case in enumerate(cases) if number not in kept]
        for case in others:
            case.add_marker("release")
        if limit is not None and not config.getoption("all_seeds"):
            # Evenly spaced cases could all have the same value of an option that alternates with the seed.
            Random(0).shuffle(others)
            surplus.update(others[limit:])
    config.hook.pytest_deselected(items=[item for item in items if item in surplus])
    items[:] = [item for item in items if item not in surplus]
    for item in items:
        if item.get_closest_marker("release"):
            item.add_marker("slow")
            # make quick names the test of a changed page, which must run however long it is.
            if config.option.markexpr == "not release" and item.nodeid in config.args:
                item.own_markers[:] = [mark for mark in item.own_markers if mark.name != "release"]


def pytest_itemcollected(item):
    if item.nodeid in DEFERRED:
        item.add_marker("deferred")


def require(programs):
    for program in programs:
        if shutil.which(program) is None:
            reason = f"{program} is not on PATH; install {PACKAGES[program]}"
            if os.environ.get("KSCHED_REQUIRE_PROGRAMS"):
                pytest.fail(reason, pytrace=False)
            pytest.skip(reason)


@pytest.hookimpl(wrapper=True)
def pytest_runtest_protocol(item):
    """Hide KSCHED_DATA from a test that is not marked ``data``, from its fixtures, and from the programs it starts."""
    with pytest.MonkeyPatch.context() as patch:
        if not item.get_closest_marker("data"):
            patch.delenv("KSCHED_DATA", raising=False)
        return (yield)


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_setup(item):
    if item.get_closest_marker("data") and not os.environ.get("KSCHED_DATA"):
        pytest.skip("needs external data under KSCHED_DATA; see docs/test-data.md")
    require(program for mark in item.iter_markers("needs") for program in mark.args)


@pytest.fixture(scope="session", autouse=sys.version_info >= (3, 15) and find_spec("cel") is None)
def without_cel():
    """Skip a test once it needs the CEL library, which the extra ``test`` leaves out on this Python."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("ksched.objects.apis.device_selectors._cel", lambda: pytest.skip("needs ksched[claims]"))
        yield


@pytest.fixture
def one_seed(monkeypatch):
    """Let a comparison break ties with one seed by default, in a test that needs no verdict."""
    monkeypatch.setattr("ksched.experiments.study.defaults.replicates._SEEDS", 1)
    monkeypatch.setattr("ksched.experiments.study.defaults.replicates._FEW_SEEDS", 1)
    monkeypatch.setattr("ksched.experiments.study.request.StudyRequest.is_one_replay", True)


@pytest.fixture
def no_panel(monkeypatch):
    """Let a comparison add only its usual rival, as on a named workload, in a test that is not about the panel."""
    monkeypatch.setattr("ksched.experiments.study.defaults.policies._measures_panel", lambda request, question: False)


@pytest.fixture
def seed_limit(request):
    """The number of seeds for a sweep that loops over them itself, or None with ``--all-seeds``."""
    return None if request.config.getoption("all_seeds") else 24


@pytest.fixture
def frozen_heap():
    """Hide existing objects from the garbage collector, which needs seconds to scan those of all earlier tests."""
    gc.freeze()
    yield
    gc.unfreeze()


@pytest.fixture
def control_plane(tmp_path):
    """A new etcd and kube-apiserver on loopback. It starts kube-scheduler and kube-controller-manager on request."""
    from ksched.testing.conformance.control_plane import PROGRAMS
    from tests.control_plane import ControlPlane

    require(PROGRAMS)
    with ControlPlane(tmp_path / "control-plane") as plane:
        yield plane
