"""The plugins in the manual of the last release give the results that they gave then."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from tests.released.last_release import ROOT, releases
from tests.released.plugin_examples import results

FOLDER = Path(__file__).parent / list(releases(ROOT))[-1] / "plugin_examples"


@pytest.mark.slow
@pytest.mark.parametrize("path", sorted(FOLDER.glob("*.py")), ids=lambda path: path.stem)
def test_a_documented_plugin_gives_the_results_of_its_release(path: Path) -> None:
    frozen = json.loads((FOLDER / "results.json").read_text(encoding="utf-8"))
    assert results(path) == frozen[path.stem]
