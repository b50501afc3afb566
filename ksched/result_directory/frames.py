"""Result tables as DataFrames."""

from __future__ import annotations

import pandas as pd
import pyarrow as pa


def to_pandas(table: pa.Table) -> pd.DataFrame:
    """Arrow to pandas with nullable integers as Int64, so that times beyond 2**53 us and nulls survive."""
    nullable = {pa.int64(): pd.Int64Dtype(), pa.int32(): pd.Int32Dtype(), pa.bool_(): pd.BooleanDtype()}
    # Columns without nulls are plain numpy: faster, and what everybody expects.
    with_nulls = {name for name in table.column_names if table[name].null_count}
    plain = table.select([name for name in table.column_names if name not in with_nulls])
    frame: pd.DataFrame = plain.to_pandas(use_threads=False)  # a worker with threads cannot be forked
    if with_nulls:
        masked = table.select([name for name in table.column_names if name in with_nulls])
        masked = masked.to_pandas(use_threads=False, types_mapper=nullable.get)
        frame = pd.concat([frame, masked], axis=1)[table.column_names]
    return frame
