"""The plugins in the manuals of earlier releases give the results that they gave then."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from tests.released.plugin_examples import results

EXAMPLES = sorted(Path(__file__).parent.glob("*/plugin_examples/*.py"))


@pytest.mark.slow
@pytest.mark.parametrize("path", EXAMPLES, ids=lambda path: f"{path.parents[1].name}-{path.stem}")
def test_a_documented_plugin_gives_the_results_of_its_release(path: Path) -> None:
    frozen = json.loads(path.with_name("results.json").read_text(encoding="utf-8"))
    assert results(path) == frozen[path.stem]
