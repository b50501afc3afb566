"""Tables from what readers have in hand."""

from __future__ import annotations

import subprocess
import sys
from typing import Any

import numpy as np
import pandas as pd
import pytest

from ksched.errors import InputError
from ksched.traces.build import table_of
from ksched.traces.schema import NODES, PODS, WORKLOADS, WorkloadKind


@pytest.mark.parametrize(
    ("schema", "column", "values", "expected"),
    [
        (WORKLOADS, "name", pd.Series([17, 4]), ["17", "4"]),
        (WORKLOADS, "user", pd.Series([17.0, np.nan, 2.5]), ["17", None, "2.5"]),
        (WORKLOADS, "name", pd.Series(["a", 3, None], dtype=object), ["a", "3", None]),
        (WORKLOADS, "kind", [WorkloadKind.JOB, WorkloadKind.DAG], [0, 5]),
        (WORKLOADS, "deps", pd.Series([[1, 2], None]), [[1, 2], None]),
        (PODS, "memory_b", pd.Series([0.1, np.nan]) * 2**30, [107374182, None]),
        (PODS, "run_us", [1.6, None], [2, None]),
        (PODS, "t_submit", pd.Series(pd.to_datetime(["1970-01-01T00:00:01.5"])).astype("datetime64[ns]"), [1_500_000]),
        (PODS, "run_us", pd.Series(pd.to_timedelta(["1min", None])), [60_000_000, None]),
        (PODS, "cpu_milli", pd.Series([1, 2]), [1.0, 2.0]),
        (PODS, "gpu_count", pd.Series(["1", "2.0"]), [1, 2]),
        (NODES, "gpu_model", pd.Series(["T4", None], dtype="category"), ["T4", None]),
    ],
)
def test_columns_are_taken_as_pandas_gives_them(schema: Any, column: str, values: Any, expected: list[Any]) -> None:
    made = table_of(schema, {column: values}).column(column)
    assert (made.to_pylist(), made.type) == (expected, schema.column(column).type)


@pytest.mark.parametrize(
    ("columns", "message"),
    [
        (
            {"cpu_milli": ["4", "8", ">24", "2"]},
            r"pods: column cpu_milli, row 3: '>24' is not a number \(double, millicores\)",
        ),
        (
            {"gpu_count": pd.Series([1.0, 0.5])},
            r"column gpu_count, row 2: 0.5 is not a whole number \(int16, devices\)",
        ),
        ({"gpu_count": [1, 2, 70_000]}, r"column gpu_count, row 3: 70000 is not a whole number \(int16"),
        ({"gpu_models": [["T4"], 3]}, "column gpu_models is not list<"),
        ({"cpu_mili": [1]}, "table pods has no column cpu_mili\n  did you mean cpu_milli"),
        ({"index": [0, 1], "attempt": [0]}, "column attempt has 1 rows, column index has 2"),
    ],
)
def test_what_does_not_fit_is_named_by_column_and_row(columns: dict[str, Any], message: str) -> None:
    with pytest.raises(InputError, match=message):
        table_of(PODS, columns)


@pytest.mark.slow
def test_a_script_ends_with_the_message_alone_and_other_errors_keep_their_traceback() -> None:
    def error_of(statement: str, *options: str) -> list[str]:
        script = f"from ksched.errors import InputError\n{statement}"
        done = subprocess.run([sys.executable, *options, "-c", script], capture_output=True, text=True, check=False)
        assert done.returncode == 1
        return done.stderr.splitlines()

    fault = "raise InputError('no such file', where='tasks.csv')"
    assert error_of(fault) == ["error: tasks.csv: no such file"]
    assert error_of("1 / 0")[0] == "Traceback (most recent call last):"
    assert error_of(fault, "-X", "dev")[0] == "Traceback (most recent call last):"
