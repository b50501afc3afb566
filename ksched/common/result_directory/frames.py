"""Result tables as DataFrames."""

from __future__ import annotations

import pandas as pd
import pyarrow as pa


def to_pandas(table: pa.Table) -> pd.DataFrame:
    """Arrow to pandas with nullable integers as Int64, so that times beyond 2**53 us and nulls survive."""
    nullable = {pa.int64(): pd.Int64Dtype(), pa.int32(): pd.Int32Dtype(), pa.bool_(): pd.BooleanDtype()}
    frame: pd.DataFrame = table.to_pandas(use_threads=False)  # a worker with threads cannot be forked
    for name, column in zip(table.column_names, table.columns, strict=True):
        # Columns without nulls are plain numpy: faster, and what everybody expects.
        if column.null_count and column.type in nullable:
            frame[name] = column.to_pandas(use_threads=False, types_mapper=nullable.get).array
    return frame
