"""The tour shows what stands in its files."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

ROOT = Path(__file__).resolve().parents[2]
TOUR, _ = (ROOT / "docs/guides/cluster-model.md").read_text(encoding="utf-8").split("## Your own manifests")
FILES = {path.name: path.read_text(encoding="utf-8") for path in (ROOT / "experiments" / "tour").glob("*.*")}
STEPS = re.split(r"^## \d+\. ", TOUR, flags=re.MULTILINE)[1:]


@pytest.mark.parametrize("step", STEPS, ids=lambda step: step.partition("\n")[0])
def test_a_step_is_a_file_a_command_a_picture_and_something_to_try(step: str) -> None:
    (name,) = re.findall(r"^\$ ksched play experiments/tour/([\w-]+)\.yaml$", step, re.MULTILINE)
    assert f"](../images/tour/{name}.svg)" in step
    assert "**Try:**" in step
    shown = re.findall(r"^```(?:yaml|python)\n(.*?)^```$", step, re.MULTILINE | re.DOTALL)
    assert all(any(excerpt in file for file in FILES.values()) for excerpt in shown)


def test_every_file_is_a_step() -> None:
    played = set(re.findall(r"^\$ ksched play experiments/tour/(\S+)$", TOUR, re.MULTILINE))
    assert played == {name for name in FILES if name.endswith(".yaml")}
