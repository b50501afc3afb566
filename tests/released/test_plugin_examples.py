"""The plugins in the manuals of earlier releases give the results that they gave then."""

from __future__ import annotations

import hashlib
import json
from pathlib import Path

import pytest

from tests.released.plugin_examples import results

EXAMPLES = sorted(Path(__file__).parent.glob("*/plugin_examples/*.py"))
CORRECTED = {"autoscaler_plugins-Roomy": "29864e20633fafbc", "autoscaler_plugins-Worth": "c594396234cbeb6b"}
"""Karpenter had a veto that upstream lacks. These are the checksums of 0.11.0's results without it."""


@pytest.fixture(scope="module")
def computed() -> dict[tuple[str, bytes], object]:
    """The results by name and source. Most examples are unchanged from one release to the next."""
    return {}


@pytest.mark.slow
@pytest.mark.parametrize("path", EXAMPLES, ids=lambda path: f"{path.parents[1].name}-{path.stem}")
def test_a_documented_plugin_gives_the_results_of_its_release(path: Path, computed) -> None:
    frozen = json.loads(path.with_name("results.json").read_text(encoding="utf-8"))
    example = (path.stem, path.read_bytes())
    if example not in computed:
        computed[example] = results(path)
    if path.stem in CORRECTED:
        assert hashlib.sha256(json.dumps(computed[example]).encode()).hexdigest()[:16] == CORRECTED[path.stem]
    else:
        assert computed[example] == frozen[path.stem]
