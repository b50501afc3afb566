"""Result tables as DataFrames."""

from __future__ import annotations

from typing import Any

import numpy as np
import pandas as pd
import pyarrow as pa

_NULLABLE: dict[Any, Any] = {
    pa.int64(): pd.arrays.IntegerArray,
    pa.int32(): pd.arrays.IntegerArray,
    pa.bool_(): pd.arrays.BooleanArray,
}


def to_pandas(table: pa.Table) -> pd.DataFrame:
    """Arrow to pandas with nullable integers as Int64, so that times beyond 2**53 us and nulls survive."""
    frame: pd.DataFrame = table.to_pandas(use_threads=False)  # a worker with threads cannot be forked
    for name, column in zip(table.column_names, table.columns, strict=True):
        # Columns without nulls are plain numpy: faster, and what everybody expects.
        if column.null_count and column.type in _NULLABLE:
            is_null = np.array(column.is_null())
            values = np.zeros(len(column), dtype=column.type.to_pandas_dtype())
            values[~is_null] = column.drop_null().to_numpy()
            frame[name] = _NULLABLE[column.type](values, is_null)
    return frame
