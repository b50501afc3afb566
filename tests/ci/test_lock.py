"""constraints.txt covers pyproject.toml, and the documented installations use it."""

import re
import tomllib
from pathlib import Path

import pytest
from packaging.requirements import Requirement
from packaging.utils import canonicalize_name

ROOT = Path(__file__).resolve().parents[2]
PYPROJECT = tomllib.loads((ROOT / "pyproject.toml").read_text("utf-8"))
PROJECT = PYPROJECT["project"]
PYTHONS = re.findall(r"Python :: (3\.\d+)", " ".join(PROJECT["classifiers"]))
SYSTEMS = [("linux", "x86_64"), ("linux", "aarch64"), ("darwin", "arm64"), ("darwin", "x86_64"), ("win32", "AMD64")]
LINES = (ROOT / "constraints.txt").read_text("utf-8").splitlines()[1:]
PINS = [Requirement(line) for line in LINES]


def applying(requirements, environment):
    return [each for each in requirements if each.marker is None or each.marker.evaluate(environment)]


def test_the_lock_has_only_exact_versions():
    assert [line for line in LINES if not re.fullmatch(r"[\w-]+==[\w.]+( ; [^/]+)?", line)] == []


@pytest.mark.parametrize("python", PYTHONS)
def test_each_dependency_has_one_version_within_its_range(python):
    groups = [PROJECT["dependencies"], *PROJECT["optional-dependencies"].values()]
    declared = [Requirement(text) for group in groups for text in group if not text.startswith("ksched[")]
    for system, machine in SYSTEMS:
        environment = {"python_version": python, "python_full_version": f"{python}.0"}
        environment |= {"sys_platform": system, "platform_machine": machine}
        pins = applying(PINS, environment)
        versions = {pin.name: str(pin.specifier).removeprefix("==") for pin in pins}
        assert len(versions) == len(pins)
        for requirement in applying(declared, environment):
            version = versions.get(canonicalize_name(requirement.name))
            assert version and version in requirement.specifier, f"{requirement} on {system}: run python .ci/lock.py"


def test_the_build_backend_is_locked():
    assert set(PYPROJECT["build-system"]["requires"]) <= set(LINES)


@pytest.mark.parametrize("file", ["README.md", "Makefile", ".ci/environment.sh", ".github/workflows/ci.yml"])
def test_installations_use_the_lock(file):
    commands = re.findall(r"pip install [^&\n]*", (ROOT / file).read_text("utf-8"))
    assert commands
    assert [command for command in commands if "-c constraints.txt" not in command] == []
