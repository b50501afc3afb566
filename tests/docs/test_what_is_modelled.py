"""docs/guides/cluster-model.md names a controller for every kind of workload."""

from __future__ import annotations

import re
from pathlib import Path
from typing import get_args

from ksched.objects.kinds import KINDS

PAGE = (Path(__file__).resolve().parents[2] / "docs" / "guides" / "cluster-model.md").read_text(encoding="utf-8")


def named(row: str) -> set[str]:
    """The controllers in a row of the table, as one word each."""
    found = re.search(rf"^\| {row} \| (.*) \|$", PAGE, re.MULTILINE)
    assert found is not None
    return {name.replace(" ", "").lower() for name in re.sub(r"\(.*?\)", "", found[1]).split(",")}


def makes_pods(cls):
    """Whether objects of a kind hold a template of pods, or of what has one."""
    spec = cls.model_fields["spec"].annotation if "spec" in cls.model_fields else None
    return any(
        key.endswith("template") for model in (spec, *get_args(spec)) for key in getattr(model, "model_fields", ())
    )


def test_every_workload_has_a_controller() -> None:
    workloads = {kind.removesuffix("Controller").lower() for kind, cls in KINDS.items() if makes_pods(cls)}
    assert workloads <= named("controllers")
