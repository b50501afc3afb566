"""Text of users in CSV files that a spreadsheet opens."""

from __future__ import annotations

import io

import pandas as pd
import pytest

from ksched.report.export.load_curves import as_text, original, to_csv

FORMULAS = ["=1+1", "+1+1", "-2+3", "@sum", "=cmd|' /C calc'!A0", "\t=1", "\r=1", "＝1+1", "-x"]
TEXTS = ["best-fit", "1+1", "-1.5", "+3", "", "Zürich", "'quoted'", "a=b"]


@pytest.mark.parametrize("text", FORMULAS)
def test_a_formula_stays_text(text: str) -> None:
    assert as_text(text) == f"'{text}"


@pytest.mark.parametrize("text", TEXTS)
def test_other_text_is_written_as_it_is(text: str) -> None:
    assert as_text(text) == text


@pytest.mark.parametrize("text", [*FORMULAS, *TEXTS, "'=1+1", "''=1"])
def test_reading_back_gives_the_original(text: str) -> None:
    assert original(as_text(text)) == text


def test_names_of_columns_are_text_too_and_numbers_stay_numbers() -> None:
    frame = pd.DataFrame({"=axis": ["+1+1", None], "diff": [-1.5, 2.0], "n": pd.array([1, None], "Int64")})
    written = to_csv(frame)
    assert written == "'=axis,diff,n\n'+1+1,-1.5,1\n,2.0,\n"
    assert pd.read_csv(io.StringIO(written))["diff"].tolist() == [-1.5, 2.0]
    assert list(frame.columns) == ["=axis", "diff", "n"]


def test_columns_of_categories_and_of_mixed_values_are_text_too() -> None:
    frame = pd.DataFrame({"a": pd.Categorical(["=1", "b"]), "b": pd.Series(["+x", 1.5], dtype=object)})
    assert to_csv(frame) == "a,b\n'=1,'+x\nb,1.5\n"
