"""Result columns as arrays, whichever type pandas gives them."""

import numpy as np
import pandas as pd
import pyarrow as pa
import pytest

from ksched.common.result_directory.frames import to_pandas
from ksched.report.data.column_arrays import ColumnArrays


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
