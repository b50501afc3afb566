"""`ksched profile show` and `ksched init` as a user types them, and the frame of every command."""

from __future__ import annotations

import os
import re
import shutil
import subprocess
import sys
import tomllib
from pathlib import Path

import pytest
import yaml

from tests.e2e.conftest import Cli

HEAD = "apiVersion: kubescheduler.config.k8s.io/v1\nkind: KubeSchedulerConfiguration\n"
MINE = """class Mine:
    name = "Mine"

    def score(self, cycle, pod, nodes):
        return nodes.free("cpu")
"""


def enabled(shown: str, point: str) -> list[str]:
    plugins = yaml.safe_load(shown)["profiles"][0]["plugins"][point]["enabled"]
    return [entry["name"] for entry in plugins]


@pytest.mark.slow
def test_without_a_file_the_default_profile_is_shown(cli: Cli) -> None:
    said = cli("profile", "show")
    assert (said.code, said.err) == (0, "")
    assert enabled(said.out, "filter") == [
        "NodeUnschedulable",
        "NodeName",
        "TaintToleration",
        "NodeAffinity",
        "NodePorts",
        "NodeResourcesFit",
        "VolumeRestrictions",
        "NodeVolumeLimits",
        "VolumeBinding",
        "VolumeZone",
        "PodTopologySpread",
        "InterPodAffinity",
        "DynamicResources",
        "NodeDeclaredFeatures",
    ]


@pytest.mark.slow
def test_what_is_shown_is_a_profile_that_comes_to_the_same(cli: Cli, tmp_path: Path) -> None:
    shown = cli("profile", "show").out
    (tmp_path / "shown.yaml").write_text(shown)
    assert yaml.safe_load(cli("profile", "show", "shown.yaml").out) == yaml.safe_load(shown)


@pytest.mark.slow
def test_plugins_of_a_file_are_merged_into_the_default_ones(cli: Cli, tmp_path: Path) -> None:
    (tmp_path / "mine.py").write_text(
        "class Mine:\n    name = 'Mine'\n    def score(self, cycle, pod, nodes):\n        return nodes.rows * 0\n"
    )
    (tmp_path / "mine.yaml").write_text(
        HEAD + "profiles:\n- plugins:\n    multiPoint:\n      enabled: [{name: 'mine.py:Mine', weight: 7}]\n"
        "      disabled: [{name: ImageLocality}]\n"
    )
    said = cli("profile", "show", "mine.yaml")
    assert said.code == 0
    assert enabled(said.out, "score")[-1] == "mine.py:Mine"
    assert "ImageLocality" not in enabled(said.out, "score")
    assert yaml.safe_load(said.out)["profiles"][0]["plugins"]["score"]["enabled"][-1]["weight"] == 7


@pytest.mark.slow
def test_an_exported_policy_is_shown_like_the_policy(cli: Cli, tmp_path: Path) -> None:
    (tmp_path / "policy.yaml").write_text("plugins: [MostAllocated]\ndisable: [ImageLocality]\n")
    assert cli("profile", "export", "policy.yaml", "--kubernetes", "1.34", "-o", "out.yaml").code == 0
    policy, exported = (
        cli("profile", "show", name, "--kubernetes", "1.34").out for name in ("policy.yaml", "out.yaml")
    )
    assert yaml.safe_load(policy) == yaml.safe_load(exported)
    assert "type: MostAllocated" in exported
    assert "ImageLocality" not in exported


def test_a_policy_that_cannot_be_exported_writes_nothing(cli: Cli, tmp_path: Path) -> None:
    refused = cli("profile", "export", "BestFit", "-o", "out.yaml")
    assert (refused.code, refused.out) == (2, "")
    assert "MostAllocated" in refused.err
    assert not (tmp_path / "out.yaml").exists()


BAD_PROFILES: dict[str, tuple[str, tuple[str, ...]]] = {
    "malformed YAML": (HEAD + "profiles:\n- plugins: [\n", ("bad.yaml:", "YAML")),
    "an unknown key": (HEAD + "profils: []\n", ("unknown key 'profils'", "did you mean 'profiles'?")),
    "an unknown key far inside": (
        HEAD + "profiles:\n- plugins:\n    score:\n      enabeld: [{name: BestFit}]\n",
        ("unknown key 'profiles[0].plugins.score.enabeld'", "did you mean 'enabled'?"),
    ),
    "an unknown plugin": (
        HEAD + "profiles:\n- plugins:\n    multiPoint:\n      enabled: [{name: BestFitt}]\n",
        ("unknown plugin 'BestFitt'; did you mean 'BestFit'?",),
    ),
    "an unknown plugin switched off": (
        HEAD + "profiles:\n- plugins:\n    multiPoint:\n      disabled: [{name: ImageLocalty}]\n",
        ("unknown plugin 'ImageLocalty'; did you mean 'ImageLocality'?",),
    ),
    "a plugin at a point it does not implement": (
        HEAD + "profiles:\n- plugins:\n    filter:\n      enabled: [{name: BestFit}]\n",
        ("BestFit does not implement filter",),
    ),
    "a typo in arguments": (
        HEAD + "profiles:\n- pluginConfig:\n  - {name: NodeResourcesFit, args: {scoringStrateg: {}}}\n",
        ("NodeResourcesFit", "'scoringStrateg'", "did you mean 'scoringStrategy'?"),
    ),
    "a negative weight": (
        HEAD + "profiles:\n- plugins:\n    score:\n      enabled: [{name: BestFit, weight: -1}]\n",
        ("weight", "-1"),
    ),
    "another kind": ("apiVersion: v1\nkind: Pod\n", ("bad.yaml",)),
    "no mapping": ("- 1\n", ("expected a KubeSchedulerConfiguration, found a list",)),
    "the same scheduler twice": (HEAD + "profiles: [{}, {}]\n", ("same schedulerName",)),
}


@pytest.mark.parametrize("what", BAD_PROFILES)
def test_a_bad_profile_is_one_message(what: str, cli: Cli, tmp_path: Path) -> None:
    text, complaint = BAD_PROFILES[what]
    (tmp_path / "bad.yaml").write_text(text)
    said = cli("profile", "show", "bad.yaml")
    assert said.complains("bad.yaml", *complaint), said


@pytest.mark.slow
def test_a_profile_that_cannot_be_read_is_one_message(cli: Cli, tmp_path: Path) -> None:
    (tmp_path / "binary.yaml").write_bytes(b"\xff\xfa")
    assert cli("profile", "show", "nope.yaml").complains("nope.yaml", "No such file")
    assert cli("profile", "show", ".").complains("Is a directory")
    assert cli("profile", "show", "binary.yaml").complains("binary.yaml", "UTF-8")


@pytest.mark.slow
def test_init_writes_a_policy_that_keeps_the_contract_and_an_experiment_that_names_it(cli: Cli, tmp_path: Path) -> None:
    said = cli("init", "mine")
    assert said.code == 0
    assert "ksched compare mine/my_experiment.yaml" in said.out
    assert cli("plugins", "check", "mine/my_policy.py:MyPolicy").code == 0
    for experiment in ("experiment.yaml", "my_experiment.yaml"):
        assert cli("run", f"mine/{experiment}", "--dry-run").code == 0
    assert sorted(path.name for path in tmp_path.iterdir()) == ["mine"]


@pytest.mark.slow
def test_init_needs_only_the_files_of_the_wheel(cli: Cli, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    root = Path(__file__).parents[3]
    project = tomllib.loads((root / "pyproject.toml").read_text(encoding="utf-8"))
    for source, target in project["tool"]["hatch"]["build"]["targets"]["wheel"]["force-include"].items():
        installed = tmp_path / "site" / target
        installed.parent.mkdir(parents=True, exist_ok=True)
        copy = shutil.copytree if (root / source).is_dir() else shutil.copy
        copy(root / source, installed)
    monkeypatch.setattr("ksched.shipped._PACKAGE", tmp_path / "site" / "ksched")
    (suggested,) = re.findall(r"right-sizing: +ksched (.*)", cli("init", "mine").out)
    assert cli(*suggested.split(), "--dry-run").code == 0


def test_what_init_writes_names_only_files_that_are_there(cli: Cli, tmp_path: Path) -> None:
    cli("init", "mine")
    for file in ("README.md", "experiment.yaml", "my_experiment.yaml"):
        text = (tmp_path / "mine" / file).read_text()
        named = re.findall(r"ksched compare (\S+)", text)
        assert named and all((tmp_path / "mine" / name).is_file() for name in named), file
        assert "traces/quickstart" not in text


def test_init_fills_the_working_directory(cli: Cli, tmp_path: Path) -> None:
    inode = tmp_path.stat().st_ino
    assert cli("init", ".").code == 0
    assert tmp_path.stat().st_ino == inode
    assert (tmp_path / "my_policy.py").is_file()
    assert not list(tmp_path.glob(".*"))


@pytest.mark.slow
def test_init_never_overwrites(cli: Cli, tmp_path: Path) -> None:
    (tmp_path / "full").mkdir()
    (tmp_path / "full" / "notes.txt").write_text("mine")
    (tmp_path / "file").write_text("mine")
    assert cli("init", "full").complains("full: is not an empty directory")
    assert cli("init", "file").complains("file: is not an empty directory")
    assert [path.name for path in (tmp_path / "full").iterdir()] == ["notes.txt"]


@pytest.mark.slow
def test_a_command_or_option_that_does_not_exist_is_exit_code_two(cli: Cli) -> None:
    for words in (("explian",), ("explain", "--profil", "x"), ("profile", "shwo")):
        said = cli(*words)
        assert said.code == 2
        assert "Traceback" not in said.err


@pytest.mark.slow
def test_a_stored_policy_finds_its_file_beside_the_original_experiment(cli: Cli) -> None:
    Path("study").mkdir()
    Path("study/mine.py").write_text(MINE)
    experiment = {"name": "x", "policy": {"score": {"mine.py:Mine": 1}}, "trace": {"generate": {"pods": 4, "nodes": 6}}}
    Path("study/experiment.yaml").write_text(yaml.safe_dump(experiment))
    assert cli("run", "study/experiment.yaml", "-j", "1", "-o", "out").code == 0
    (score,) = enabled(cli("profile", "show", "out").out, "score")
    assert score.endswith("Mine")


def test_the_version(cli: Cli) -> None:
    assert cli("--version").out.startswith("ksched ")


@pytest.mark.slow
def test_help_loads_nothing_heavy() -> None:
    """`ksched --help` should feel immediate: none of what takes long to import may be imported for it."""
    heavy = ["numpy", "pandas", "pyarrow", "scipy", "altair", "ksched.objects", "ksched.framework"]
    code = (
        "import sys; sys.argv = ['ksched', '--help']\n"
        "import atexit\n"
        f"atexit.register(lambda: print('loaded:', [name for name in {heavy!r} if name in sys.modules]))\n"
        "from ksched.cli import main; main()"
    )
    done = subprocess.run(
        [sys.executable, "-c", code], capture_output=True, text=True, check=True, env=dict(os.environ)
    )
    assert "loaded: []" in done.stdout
