"""``Evaluation.summary()`` keeps the columns that the last release gave it."""

import json
from pathlib import Path

import pytest

from tests.released.last_release import ROOT, releases
from tests.released.summary_columns import STUDIES, evaluate

FILES = Path(__file__).parent.glob("*/summary_columns.json")
RELEASED = {path.parent.name: json.loads(path.read_text()) for path in FILES}


def test_the_last_release_has_stored_its_columns():
    assert RELEASED[list(releases(ROOT))[-1]]


@pytest.mark.slow
@pytest.mark.parametrize("study", STUDIES)
def test_the_summary_has_the_released_columns_and_the_headline(study):
    result = evaluate(study)
    columns = set(result.summary().columns)
    for release, studies in RELEASED.items():
        assert set(studies.get(study, "").split()) - columns == set(), release
    headline = result.answer.column
    assert f"{headline.metric}.{headline.part}".rstrip(".") in columns
