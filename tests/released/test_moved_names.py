"""Programs that use the import paths and calls of earlier releases still run."""

from __future__ import annotations

import pkgutil
import runpy
import subprocess
import sys
from importlib import import_module
from pathlib import Path

import numpy as np
import pyarrow.parquet as pq
import pytest

import ksched
from ksched import _compat
from ksched.framework import MinMaxNormalizer, default_configuration
from ksched.framework.explain.explain import explain
from ksched.tables import NodeView, PodView
from ksched.testing import make_node, make_pod, make_table


def test_moved_modules_give_the_objects_of_their_successors() -> None:
    for old, new in _compat.MOVED_MODULES.items():
        package, *parts = _compat.absolute(old).split(".")
        path = Path(import_module(package).__path__[0], *parts)
        assert not path.with_suffix(".py").exists() and not (path / "__init__.py").exists(), f"{old} is shadowed"
        proxy, successor = import_module(_compat.absolute(old)), import_module(_compat.absolute(new))
        names = [name for name in proxy.__all__ if hasattr(successor, name)]
        assert names or hasattr(successor, "__path__"), old
        for name in names:  # the modules of a moved package are proxies themselves
            assert f"{old}.{name}" in _compat.MOVED_MODULES or getattr(proxy, name) is getattr(successor, name), old
        assert not hasattr(proxy, "no_such_name")


@pytest.mark.slow
def test_an_alias_is_the_module_itself_and_serves_a_whole_package() -> None:
    for old, new in _compat.ALIASES.items():
        target = import_module(f"ksched.{new}")
        within = pkgutil.walk_packages(getattr(target, "__path__", []), f"ksched.{new}.")
        for name in (target.__name__, *(module.name for module in within)):
            module = import_module(name.replace(new, old, 1))
            assert module is import_module(name)
            assert module.__spec__.name == name
        with pytest.raises(ModuleNotFoundError):
            import_module(f"ksched.{old}.no_such_module")


def test_an_alias_keeps_a_function_that_is_named_after_its_module() -> None:
    from ksched.documents.validated import validated

    assert import_module("ksched.common.documents").validated is validated


def test_moved_names_resolve() -> None:
    for old, targets in _compat.MOVED_NAMES.items():
        for new, entries in targets.items():
            before, after = import_module(_compat.absolute(old)), import_module(_compat.absolute(new))
            for names in (entry.split("=") for entry in entries.split()):
                assert getattr(before, names[0]) is getattr(after, names[-1])


def test_a_module_of_a_moved_package_runs_as_a_program(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(_compat.MOVED_MODULES, "former", "testing")
    monkeypatch.setitem(_compat.MOVED_MODULES, "former.swarm", "testing.etcd_swarm")
    monkeypatch.setattr(_compat, "_PARENTS", {"former"})
    monkeypatch.setattr("sys.argv", ["swarm", "--help"])
    with pytest.raises(SystemExit, match="0"):
        runpy.run_module("ksched.former.swarm", run_name="__main__")
    del sys.modules["ksched.former"], ksched.former


def test_registry() -> None:
    from ksched.framework.registry import find, registered

    assert "BestFit" in registered()
    assert find("BestFit").cls.name == "BestFit"


def test_trace_functions() -> None:
    from ksched.traces.replay import replay
    from ksched.traces.specs import initial_nodes

    trace = ksched.load_trace(Path(__file__).parent / "4043fc3" / "trace")
    assert (replay(trace, expand="pods").pods, initial_nodes(trace)) == (14, 3)


def test_within_bounds() -> None:
    assert [MinMaxNormalizer().within_bounds((0, high)) for high in (5, 2**62, np.nan)] == [True, False, False]


def test_framework_methods() -> None:
    table = make_table([make_node("a", cpu=2), make_node("b", cpu=2), make_node("small", cpu=1)])
    framework = ksched.Framework(default_configuration().profiles[0], table)
    framework.nominator.add(PodView(make_pod("nominee", cpu=2, priority=9)), "b")
    pod, rows = PodView(make_pod(cpu=2)), np.arange(3)
    cycle, entry, outcome = (
        framework.new_cycle(pod),
        framework.signatures.entry(pod),
        explain(framework, pod).pre_filter,
    )
    assert [plugin.name for plugin in framework.asked("bind", pod)] == ["DefaultBinder"]
    wanted = {plugin.name: weight for plugin, weight in framework.wanted_scores(entry, lambda _: (cycle, pod), rows)}
    assert wanted["TaintToleration"] == 3 and "NodeAffinity" not in wanted
    for what_if in (
        framework.what_if(entry, cycle, pod, outcome),
        framework.what_if(entry=entry, cycle=cycle, pod=pod, outcome=outcome),
    ):
        assert np.flatnonzero(what_if.verdict_ids(rows)).tolist() == [1, 2]
        assert np.flatnonzero(framework.nominated_verdicts(what_if, entry)).tolist() == [1]
        assert np.flatnonzero(framework.nominated_verdicts(what_if=what_if, entry=entry)).tolist() == [1]


def test_preemption_helper() -> None:
    table = make_table([make_node("a", cpu=2)], [(make_pod("victim", cpu=2), "a")])
    framework = ksched.Framework(default_configuration().profiles[0], table)
    pod = PodView(make_pod(cpu=2, priority=9))
    cycle = framework.new_cycle(pod)
    decision = framework.schedule(pod, cycle)
    rejected = framework.rejected(cycle, pod)
    lineups = rejected.lineups(1)
    lineups.set(0, list(rejected.pods_on(0)))
    verdicts, evicted = rejected.dry_run(np.array([0]), lineups=lineups)
    assert (verdicts.tolist(), evicted.sum()) == ([0], 1)
    assert rejected.remember("key") is rejected.remember("key") and not rejected.extenders
    assert framework.post_filter(cycle=cycle, pod=pod, decision=decision).nominated_node == "a"


@pytest.mark.slow
def test_a_moved_plugin_module_can_be_the_first_import() -> None:
    program = "from ksched_plugins.queues.making_room import RunningJob, make_room"
    assert subprocess.run([sys.executable, "-c", program], check=False, timeout=60).returncode == 0


def test_capacity_helpers() -> None:
    from ksched_plugins.batches.room import Room
    from ksched_plugins.groups.room import too_little_room

    pod, nodes = PodView(make_pod(cpu=2)), NodeView(make_table([make_node("a", cpu=4), make_node("b", cpu=1)]))
    room = Room([pod], nodes)
    assert (room.wanted_by(pod).tolist(), room.takes(pod).tolist()) == ([2000, 1], [True, False])
    assert [bool(too_little_room(pod, count, nodes)) for count in (2, 3)] == [False, True]


def test_members_that_ksched_itself_does_not_use() -> None:
    from ksched.objects import Quantity
    from ksched.testing import Cluster

    assert Quantity.parse("1E").fits_int64() and not Quantity.parse("-1E").fits_int64(milli=True)
    assert "scheduler" in Cluster().scheduler.client.user


@pytest.fixture(scope="module")
def results_by_job(tmp_path_factory: pytest.TempPathFactory) -> Path:
    folder = tmp_path_factory.mktemp("axes")
    (folder / "e.yaml").write_text(
        f"name: e\ntrace: {{path: {Path(__file__).parent / '4043fc3' / 'trace'}}}\n"
        "policy: {score: {'${job}': '${replica}'}}\naxes: {job: [BestFit, NodeResourcesFit], replica: [1]}\n"
    )
    ksched.run_experiment(folder / "e.yaml", folder / "results", jobs=1)
    return folder / "results"


def test_axes_keep_the_names_of_newer_columns(results_by_job: Path) -> None:
    pods = ksched.open_results(results_by_job).table("pods")
    assert set(pods["job"]) == {"BestFit", "NodeResourcesFit"} and set(pods["replica"]) == {"1"}
    assert pods["pods_job"].nunique() > 2
    assert {"job", "replica"} <= set(pq.read_schema(results_by_job / "tables" / "runs.parquet").names)


@pytest.mark.slow
def test_first_divergence(results_by_job: Path) -> None:
    from ksched.inspection.divergence import first_divergence
    from ksched.inspection.reopen import find_run

    a, b = map(find_run, sorted((results_by_job / "runs").iterdir()))
    found = first_divergence(a, b)
    assert a.rows("decisions")[found.decision]["node"] == found.node != found.baseline_node
    assert first_divergence(a, a) is None
