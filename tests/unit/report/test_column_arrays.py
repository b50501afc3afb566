"""Result columns as arrays, whichever type pandas gives them."""

from pathlib import Path

import numpy as np
import pandas as pd
import pyarrow as pa
import pytest

from ksched.common.result_directory.frames import to_pandas
from ksched.report.data import column_arrays
from ksched.report.data.column_arrays import ColumnArrays, SelectedRows, StoredColumns
from ksched.report.data.results import InMemoryRun


@pytest.mark.parametrize("dtype", ["Int64", "Int32", "float64", "object"])
def test_missing_numbers_get_the_given_value(dtype):
    columns = ColumnArrays(pd.DataFrame({"t_us": pd.Series([500_000, None], dtype=dtype)}))
    assert columns.ints("t_us", 2**40).tolist() == [500_000, 2**40]
    assert columns.floats("t_us", -1).tolist() == [500_000, -1]
    assert columns.is_known("t_us").tolist() == [True, False]
    np.testing.assert_equal(columns.seconds("t_us"), [0.5, np.nan])


@pytest.mark.parametrize("dtype", ["category", "string[pyarrow]", "object"])
def test_a_missing_string_matches_nothing(dtype):
    frame = pd.DataFrame({"state": pd.Series(["a", None, "b"], dtype=dtype)})
    assert ColumnArrays(frame).is_in("state", ["b", "c"]).tolist() == [False, False, True]
    assert ColumnArrays(frame[:0]).is_in("state", ["b"]).tolist() == []


def test_nullable_columns_stay_exact():
    frame = to_pandas(pa.table({"t_us": pa.chunked_array([[None], [2**53 + 1]], pa.int64()), "flag": [True, None]}))
    assert ColumnArrays(frame).ints("t_us").tolist() == [0, 2**53 + 1]
    assert frame["flag"].tolist() == [True, pd.NA]


@pytest.mark.parametrize("few_rows", [0, 5000])
def test_stored_columns_and_their_selections_equal_the_frames(monkeypatch, few_rows):
    monkeypatch.setattr(column_arrays, "_FEW_ROWS", few_rows)
    states = pa.array(["b", None, "a", "b"]).dictionary_encode()
    table = pa.table({"t_us": [2**53 + 1, None, 3, 4], "state": states})
    run = InMemoryRun(Path("r"), "r", {}, 1, {}, 0, True, counts={"pods": 4}, tables={"pods": table})
    stored = StoredColumns(run, "pods")
    selected = SelectedRows(stored, np.array([True, True, False, True]))

    assert (len(stored), len(selected), selected.names) == (4, 3, ["t_us", "state"])
    assert selected.ints("t_us", -1).tolist() == [2**53 + 1, -1, 4]
    assert selected["state"].tolist() == ["b", None, "b"]
    codes, names = stored.codes("state")
    assert (codes.tolist(), names) == ([0, -1, 1, 0], ["b", "a"])
    assert "frame" not in vars(stored)
    assert selected.frame["t_us"].to_dict() == {0: 2**53 + 1, 1: None, 3: 4}
