"""Build Arrow tables from NumPy, pandas, Arrow or list columns, for trace readers and generators."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from typing import Any

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc

from ksched.common.nouns import did_you_mean
from ksched.errors import InputError
from ksched.traces.schema import CONSTRAINTS, Column, ConstraintOp, TableSchema

US_PER_S = 1_000_000
MAX_US = (2**63 - 1) // 1000
"""The largest time whose nanoseconds fit an int64."""
_ROUNDED = ("us", "bytes", "thousandths of a device")
"""Units whose fractions are rounded away."""


def table_of(schema: TableSchema, columns: Mapping[str, Any]) -> pa.Table:
    """Build a table with the schema's Arrow types.

    NaN becomes null, numbers in a text column become text, and fractions of a byte or microsecond are rounded.

    Args:
        schema: A table of ``ksched.traces.schema``, such as ``NODES``.
        columns: Lists, or NumPy, pandas or Arrow arrays, by column name.

    Returns:
        The table, for :meth:`Trace.from_tables`.

    Raises:
        InputError: A column is unknown, the lengths differ, or a value does not fit its type.

    Examples:
        >>> from ksched.traces.build import table_of
        >>> from ksched.traces.schema import NODES
        >>> table_of(NODES, {"name": [7], "memory_b": [1.6]}).to_pylist()
        [{'name': '7', 'memory_b': 2}]
    """
    names = [column.name for column in schema.columns]
    arrays = []
    for name, values in columns.items():
        if name not in names:
            hint = did_you_mean(name, names, quoted=False) or "it has " + ", ".join(names)
            raise InputError(f"table {schema.name} has no column {name}", hint=hint)
        arrays.append(_array(values, schema.column(name), schema.name))
        if len(arrays[-1]) != len(arrays[0]):
            first = next(iter(columns))
            text = f"column {name} has {len(arrays[-1])} rows, column {first} has {len(arrays[0])}"
            raise InputError(text, where=schema.name)
    return pa.Table.from_arrays(arrays, names=list(columns))


def _array(values: Any, column: Column, table: str) -> pa.Array:
    wanted = pa.utf8() if pa.types.is_dictionary(column.type) else column.type
    if pa.types.is_nested(wanted):
        found = _nested(values, column, table)
    else:
        source = _as_given(values)
        try:
            found = _converted(source, wanted, column)
        except (pa.ArrowInvalid, pa.ArrowNotImplementedError):
            row = first_failure(source, lambda part: _converted(part, wanted, column))
            kind = "a whole number" if pa.types.is_integer(wanted) else "a number"
            details = ", ".join(filter(None, [str(wanted), column.unit]))
            text = f"column {column.name}, row {row + 1}: {source[row].as_py()!r} is not {kind} ({details})"
            raise InputError(text, where=table, hint=column.doc) from None
    return found.dictionary_encode() if pa.types.is_dictionary(column.type) else found


def _nested(values: Any, column: Column, table: str) -> pa.Array:
    try:
        return pa.array(values, column.type, from_pandas=True)
    except (pa.ArrowInvalid, pa.ArrowTypeError, pa.ArrowNotImplementedError) as error:
        text = f"column {column.name} is not {column.type}: {str(error).splitlines()[0]}"
        raise InputError(text, where=table, hint=column.doc) from None


def _as_given(values: Any) -> pa.Array:
    """Convert values to their nearest Arrow type, or to text if their types are mixed."""
    try:
        array = pa.array(values, from_pandas=True)
    except (pa.ArrowInvalid, pa.ArrowTypeError):
        from pandas import isna

        array = pa.array([None if isna(value) else str(value) for value in values], pa.utf8())
    if isinstance(array, pa.ChunkedArray):
        array = array.combine_chunks()
    if pa.types.is_dictionary(array.type):
        array = array.cast(array.type.value_type)
    return array.cast(pa.utf8()) if pa.types.is_large_string(array.type) else array


def _converted(array: pa.Array, wanted: pa.DataType, column: Column) -> pa.Array:
    """Cast an array. Raise ArrowInvalid or ArrowNotImplementedError if a value does not fit."""
    if (pa.types.is_timestamp(array.type) or pa.types.is_duration(array.type)) and column.unit == "us":
        kind = pa.timestamp("us", array.type.tz) if pa.types.is_timestamp(array.type) else pa.duration("us")
        return array.cast(kind, safe=False).cast(wanted)
    if pa.types.is_floating(array.type) and (pa.types.is_integer(wanted) or pa.types.is_string(wanted)):
        whole = pc.round(array) if column.unit in _ROUNDED else array
        try:
            array = whole.cast(pa.int64())
        except pa.ArrowInvalid:
            if pa.types.is_integer(wanted):
                raise
    elif pa.types.is_string(array.type) and pa.types.is_integer(wanted):
        try:
            return array.cast(wanted)
        except pa.ArrowInvalid:
            return _converted(array.cast(pa.float64()), wanted, column)
    return array.cast(wanted)


def first_failure(array: pa.Array, convert: Callable[[pa.Array], object]) -> int:
    """Find the first row on which ``convert`` fails."""
    start, end = 0, len(array)
    while end - start > 1:
        middle = (start + end) // 2
        try:
            convert(array.slice(start, middle - start))
        except (pa.ArrowInvalid, pa.ArrowNotImplementedError):
            end = middle
        else:
            start = middle
    return start


def masked(values: np.ndarray[Any, Any], present: np.ndarray[Any, Any]) -> pa.Array:
    """Convert ``values`` to an Arrow array that is null where ``present`` is false."""
    return pa.array(values, mask=~present)


def required_labels(sets: Iterable[Iterable[tuple[str, str]]]) -> pa.Table:
    """Build the table ``constraints`` in which set ``i`` requires the i-th of these (key, value) labels."""
    rows = [
        {"constraint_set": number, "key": key, "op": ConstraintOp.EQ.value, "values": [value], "hard": True}
        for number, labels in enumerate(sets)
        for key, value in labels
    ]
    return pa.Table.from_pylist(rows, CONSTRAINTS.arrow())
