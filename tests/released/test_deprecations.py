"""Old names warn at the user's line with their replacement, and nothing that ksched ships uses one."""

from __future__ import annotations

import pickle
import re
import subprocess
import sys
import tomllib
import warnings
from pathlib import Path

import pytest

import ksched
from ksched import _compat
from ksched.framework import default_configuration
from ksched.framework.configure import snapshots
from ksched.framework.plugin_record import read_plugin
from ksched.tables import NodeView, PodView
from ksched.testing import make_node, make_pod, make_table
from ksched_plugins.backfilling.backfill import Backfill

ROOT = Path(__file__).parents[2]
OLD_MODULES = {_compat.absolute(module) for module in _compat.MOVED_MODULES}
OLD_NAMES = {
    f"{_compat.absolute(module)}.{entry.partition('=')[0]}"
    for module, targets in _compat.MOVED_NAMES.items()
    for entry in " ".join(targets.values()).split()
}
SUBCLASS = "from ksched_plugins.queues.fifo import Fifo\nclass Mine(Fifo):\n def post_bind(self, *args):\n"
OVERRIDE = "class Mine(Backfill):\n def place(self, cycle, pods, nodes): ...\n"


def warned(source):
    """Run a user's file, and return the line and text of each distinct warning."""
    framework = ksched.Framework(default_configuration().profiles[0], make_table([make_node("a")]))
    names = {"__name__": "mine", "framework": framework, "pod": PodView(make_pod()), "Backfill": Backfill}
    with warnings.catch_warnings(record=True) as caught:
        warnings.simplefilter("always")
        exec(compile(source, "mine.py", "exec"), names)
    assert {(each.category, each.filename) for each in caught} <= {(DeprecationWarning, "mine.py")}
    return sorted({(each.lineno, str(each.message)) for each in caught})


@pytest.mark.parametrize(
    ("source", "line", "replacement"),
    [
        ("\nfrom ksched.framework.registry import find", 2, "ksched.framework.configure.registry"),
        ("import ksched.cluster.scheduler as s\ns.SchedulerConfig", 2, "scheduler_model.SchedulerModel"),
        ("from ksched.traces.replaying.replay import replay", 1, "timestamp, inflate or snapshot"),
        ("from ksched_plugins.queues.job_preemption import select_victims", 1, "plan.start"),
        ("from ksched_plugins.backfilling.forecast import CapacityForecast", 1, "since ksched 0.6.0; use Backfill"),
        ("framework.asked('bind', pod)", 1, "Framework.plugins_for"),
        ("from ksched_plugins.shares.owners import Holdings\nHoldings('user').give_back(pod)", 2, "Holdings.release"),
        ("framework.signatures", 1, "Framework.evaluation"),
        (f"{SUBCLASS}  super().post_bind(*args)\nMine(Mine.Args()).post_bind(0, pod, 'a')", 4, "plan_jobs"),
        (OVERRIDE, 1, "places_planned_jobs = True"),
        ("import ksched._compat as c\nc.renamed_argument('old', 'new')(lambda new: 0)(old=1)", 2, "use new"),
    ],
)
def test_a_warning_names_the_replacement_at_the_line_of_the_user(source, line, replacement):
    ((number, text),) = warned(source)
    assert number == line and replacement in text


@pytest.mark.parametrize("planned", [True, False])
def test_a_subclass_of_backfill_that_names_its_level_gets_no_warning(planned):
    check = f"assert (Mine.plan_jobs is not None) == {planned}"
    assert warned(f"{OVERRIDE} places_planned_jobs = {planned}\n{check}") == []


def test_a_subclass_of_backfill_that_is_named_at_jobs_keeps_its_job_plan(tmp_path):
    (tmp_path / "mine.py").write_text(f"from {Backfill.__module__} import Backfill\n{OVERRIDE}")
    profile = {"plugins": {"jobs": {"enabled": [{"name": f"{tmp_path / 'mine.py'}:Mine"}]}}}
    kind = {"apiVersion": "kubescheduler.config.k8s.io/v1", "kind": "KubeSchedulerConfiguration"}
    with pytest.warns(DeprecationWarning, match="places_planned_jobs"):
        (loaded,) = ksched.load_configuration(kind | {"profiles": [profile]}).profiles
    assert [entry.plugin.cls.__name__ for entry in loaded.points["jobs"]] == ["Mine"]


def test_no_replacement_is_deprecated_itself():
    targets = {*_compat.MOVED_MODULES.values(), *(new for targets in _compat.MOVED_NAMES.values() for new in targets)}
    assert targets & set(_compat.MOVED_MODULES) == set()


def stored_snapshot(path, payload):
    path.write_bytes(pickle.dumps(("{}.{}".format(*sys.version_info), "0", (), payload)))
    return snapshots.load(path, None)


def test_an_old_name_in_a_stored_plugin_gives_no_warning(tmp_path):
    loaded = stored_snapshot(tmp_path / "old.pkl", b"cksched_plugins.batches.room\nRoom\n.")
    assert loaded.__name__ == "FreeCapacity"


def test_a_stored_subclass_of_backfill_keeps_its_job_plan(tmp_path):
    class Stored(Backfill):
        pass

    Stored.place = lambda self, cycle, pods, nodes: None  # as 0.3.0 stored one that called super().place
    payload = pickle.loads(snapshots.dump(Stored)[1])[-1]
    loaded = stored_snapshot(tmp_path / "old.pkl", payload)
    assert read_plugin(loaded).implements("jobs") and read_plugin(loaded).implements("place")


@pytest.mark.slow
def test_the_command_shows_the_warnings_of_a_plugin_file(tmp_path):
    source = "import ksched.framework.registry\nclass P:\n name = 'P'\n def score(self, cycle, pod, nodes): return 0"
    (tmp_path / "mine.py").write_text(source)
    command = [sys.executable, "-m", "ksched", "plugins", "check", "mine.py:P"]
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=False, timeout=60)
    assert "mine.py:1: DeprecationWarning: ksched.framework.registry is deprecated" in done.stderr


def mentioned(text):
    """Yield the dotted names of ksched that a text imports or mentions."""
    for module, names in re.findall(r"from (ksched[\w.]*) import (\([^)]*\)|[\w, ]+)", text):
        yield from (f"{module}.{name}" for name in re.findall(r"\w+", re.sub(r" as \w+", "", names)))
    for name in re.findall(r"(?<![\w./-])ksched(?:_plugins)?(?:[.:]\w+)+", text):
        parts = re.split("[.:]", name)
        yield from (".".join(parts[:end]) for end in range(2, len(parts) + 1))


LISTS_OF_OLD_NAMES = ("earlier-names.md", "public_api.toml")


def test_nothing_that_ksched_ships_uses_an_old_name():
    patterns = ("ksched/**/*.py", "plugins/**/*.py", "experiments/*/*.*", "docs/**/*.*", "README.md", "pyproject.toml")
    paths = [path for pattern in patterns for path in ROOT.glob(pattern)]
    found = {
        f"{path.relative_to(ROOT).as_posix()}: {name}"
        for path in paths
        if path.suffix in (".py", ".md", ".yaml", ".ipynb", ".toml") and path.name not in LISTS_OF_OLD_NAMES
        for name in (OLD_MODULES | OLD_NAMES).intersection(mentioned(path.read_text("utf-8")))
    }
    assert sorted(found) == ["ksched/traces/formats/openb.py: ksched.traces.openb"]  # a label in stored manifests


def test_the_version_is_defined_once_and_cited():
    assert "version" not in tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]
    version, date = re.search(r"^## \[([\d.]+)\] - ([\d-]+)", (ROOT / "CHANGELOG.md").read_text("utf-8"), re.M).groups()
    assert f"version: {version}\ndate-released: {date}\n" in (ROOT / "CITATION.cff").read_text()
    assert ksched.__version__ == version or ".dev" in ksched.__version__


def test_a_table_still_counts_resources_without_a_pod():
    table, info = make_table([make_node("n0", cpu=4, gpus=2)]), PodView(make_pod(cpu=3, gpu_milli=500)).info
    nodes = NodeView(table)
    with pytest.warns(DeprecationWarning, match="NodeTable.allocate is deprecated since ksched 0.5.0"):
        devices = table.allocate(0, info)
    assert (nodes.free("cpu").tolist(), nodes.devices.free.tolist(), devices) == ([1000], [[500, 1000]], (0,))
    with pytest.warns(DeprecationWarning, match="use NodeTable.remove_pod"):
        table.release(0, info, devices)
    assert (nodes.free("cpu").tolist(), nodes.devices.free.tolist()) == ([4000], [[1000, 1000]])
