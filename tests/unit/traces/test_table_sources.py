"""The files and in-memory tables from which rows are read."""

import struct
from datetime import datetime, timedelta
from types import SimpleNamespace

import numpy as np
import pandas as pd
import pyarrow as pa
import pytest

from ksched.errors import InputError
from ksched.traces import from_jobs
from ksched.traces.table_reader import table_files
from ksched.traces.table_reader.table_files import as_parquet, rows_of
from tests.unit.traces.job_tables import REFUSED, noted, outcome, workbook


def cells(table, **options):
    rows = rows_of(table, {"a", "b"}, called="jobs", **options)
    return {rows.names[key]: values.to_pylist() for key, values in rows.columns.items()}


@pytest.mark.parametrize(
    ("table", "expected"),
    [
        (np.array([(1, 2.5)], [("a", int), ("b", float)]), {"a": [1], "b": [2.5]}),
        (iter([{"a": 1}, {"b": "x"}]), {"a": [1, None], "b": [None, "x"]}),
        (pd.DataFrame({"a": [1, "x", None]}), {"a": ["1", "x", None]}),
        (pd.DataFrame({"a": pd.array([2**60 + 1, None], "Int64")}), {"a": [2**60 + 1, None]}),
        (pd.DataFrame({"a": [1.5, np.nan], "b": pd.Categorical([3, 3])}), {"a": [1.5, None], "b": [3, 3]}),
        (pd.DataFrame({"a": pd.period_range("2026-03", periods=1, freq="M")}), {"a": [datetime(2026, 3, 1)]}),
        (pd.DataFrame({"a": [1], "b": 2, "c": 3}).set_index(["a", "b"]).assign(b=4), {"a": [1], "c": [3], "b": [4]}),
        (pd.DataFrame({("a", "x"): [1], ("b", ""): 2}), {"a_x": [1], "b": [2]}),
        (pa.table({"a": pa.chunked_array([["x"], ["y"]]).dictionary_encode()}), {"a": ["x", "y"]}),
        (np.ones((2, 2)), REFUSED),
        ([1], REFUSED),
        (5, REFUSED),
        ({"a": [1], "b": [1, 2]}, REFUSED),
    ],
)
def test_tables_in_memory(table, expected):
    assert outcome(cells, table) == expected


@pytest.mark.parametrize("table", [[], {"a": []}])
def test_a_table_needs_a_row(table):
    with pytest.raises(InputError, match="has no rows"):
        cells(table)


def test_columns_of_one_name_must_be_equal():
    assert cells(pd.DataFrame([[1, 1]], columns=["a", "A"])) == {"a": [1]}
    assert as_parquet(pd.DataFrame([[1, 1]], columns=["a", "A"]), called="jobs").startswith(b"PAR1")
    with pytest.raises(InputError, match="occurs twice"):
        as_parquet(pd.DataFrame([[1, 2]], columns=["a", "A"]), called="jobs")


@pytest.mark.parametrize(
    ("content", "message"),
    [
        (b"PAR1 cut", "not a complete Parquet"),
        (b"PK\x03\x04 cut", "not a readable Excel"),
        (b"\xd0\xcf\x11\xe0 cut", "not a readable Excel"),
        (b"job,submit\nTotal,\n", "has no jobs"),
    ],
)
def test_files_without_a_table_of_jobs(tmp_path, content, message):
    (tmp_path / "jobs").write_bytes(content)
    with pytest.raises(InputError, match=message):
        from_jobs(tmp_path / "jobs")


def test_a_node_file_needs_a_node(tmp_path):
    (tmp_path / "nodes").write_text("name,cpu\nTotal,4\n")
    with pytest.raises(InputError, match="has no nodes"):
        from_jobs({"submit": [0]}, tmp_path / "nodes")


def test_parquet_intervals_are_months_days_and_milliseconds():
    def decoded(*parts):
        return table_files._parquet_intervals(pa.chunked_array([[struct.pack("<3I", *parts), None]])).to_pylist()

    assert decoded(0, 2, 3001) == [timedelta(days=2, milliseconds=3001), None]
    assert decoded(1, 2, 3) == ["1 months 2d3000000ns", None]


@pytest.mark.parametrize(
    ("texts", "given", "decimal", "separator"),
    [
        (("1.200", "2,5"), None, "comma", ";"),
        (("1.200", "2,5"), "point", "point", ";"),
        (("1.200", "x"), None, None, ";"),
        (("x", "2,5"), None, None, ","),
        (("x", "y"), "comma", "comma", ","),
    ],
)
def test_the_decimal_mark_of_a_workbook(tmp_path, texts, given, decimal, separator):
    path = workbook(tmp_path / "jobs.xlsx", ("a", "b"), texts, (0.5, 3))
    rows = rows_of(path, {"a", "b"}, called="jobs", decimal=given)
    assert (rows.decimal, rows.separator, rows.notes) == (decimal, separator, {})
    assert [rows.written(1, name) for name in "ab"] == ["0,5" if decimal == "comma" else "0.5", "3"]


@pytest.mark.parametrize("known", [[0, 2], [2, 1], [0, 1, 0]])
def test_the_sheet_with_the_most_known_columns_is_read(tmp_path, monkeypatch, known):
    row = [datetime(2026, 3, 2, 9), timedelta(seconds=1.5)]
    sheets = {f"s{i}": [[*"ab"[:count], *"xy"[count:]], row] for i, count in enumerate(known)}

    class Book:
        sheet_names = tuple(sheets)
        from_filelike = classmethod(lambda cls, _: cls())

        def get_sheet_by_name(self, name):
            return SimpleNamespace(to_python=lambda skip_empty_area: [[]] * (not skip_empty_area) + sheets[name])

    monkeypatch.setattr("python_calamine.CalamineWorkbook", Book)
    rows = rows_of(workbook(tmp_path / "jobs.xlsx"), {"a", "b"}, called="jobs")
    assert [one[0].as_py() for one in rows.columns.values()] == ["2026-03-02T09:00:00", "1.5s"]
    assert noted(rows, "sheet", f"s{np.argmax(known)}", "of") and rows.lines.tolist() == [3]
