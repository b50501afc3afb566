"""Validate Arrow tables against the trace schema. Errors name the file, column and row, counted from 1."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Any

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc

from ksched.common import limits
from ksched.common.nouns import did_you_mean
from ksched.errors import InputError
from ksched.traces.build import first_failure
from ksched.traces.schema import Column, TableSchema

EXTENSION_PREFIX = "x_"
SOURCE_PREFIX = f"{EXTENSION_PREFIX}(source) "
"""Precedes the columns that repeat a job table as it was written. They are no part of the trace's content."""
PANDAS_INDEX = re.compile(r"__index_level_\d+__|level_\d+|index|Unnamed: \d+")
"""The column names under which pandas saves an index."""
_REFERENCES = {"workload_id": "workloads", "node_id": "nodes", "constraint_set": "constraints", "spec_ref": "templates"}
"""Columns of ``pods``, and the table whose column of the same name has their values."""


def conform(table: pa.Table, schema: TableSchema, where: str) -> pa.Table:
    """Cast and validate a table, and sort it stably by the schema's sort column. Raise InputError if it is invalid.

    Absent nullable columns become null. Custom columns, named ``x_...``, are kept after the others.
    """
    known = {column.name for column in schema.columns}
    table = table.select([name for name in table.column_names if name in known or not PANDAS_INDEX.fullmatch(name)])
    _check_names(table, schema, where)
    present = dict(zip(table.column_names, table.columns, strict=True))
    fields, arrays = [], []
    # The children of a null struct share one buffer.
    absent = pa.nulls(table.num_rows, pa.struct([(column.name, column.type) for column in schema.columns]))
    for column in schema.columns:
        array = absent.field(column.name)
        if column.name in present:
            given = _cast(present[column.name], column.type, column, where)
            _check_values(given, column, where)
            array = given if given.null_count < len(given) else array
        fields.append(pa.field(column.name, column.type, nullable=column.nullable))
        arrays.append(array)
    for name in sorted(n for n in present if n.startswith(EXTENSION_PREFIX)):
        fields.append(pa.field(name, table.schema.field(name).type))
        arrays.append(table.column(name).combine_chunks())
    result = pa.Table.from_arrays([_plain(a) for a in arrays], schema=pa.schema(fields))
    return _sorted(result, schema.sorted_by)


def check_references(tables: Mapping[str, pa.Table], where: str) -> None:
    """Validate the constraints between columns and tables. An InputError names the table, column and row."""
    pods, nodes, of_pods = tables["pods"], tables["nodes"], f"{where}: pods"
    limits.NODES.check(pc.sum(nodes["count"]).as_py() or 0, where)
    limits.PODS.check(len(pods), where)
    for column, other in _REFERENCES.items():
        values = pods[column]
        if values.null_count == len(values):
            continue
        if other not in tables:
            row = pc.index(values.is_valid(), True).as_py()
            raise _bad(of_pods, column, row, f"refers to table {other}, which the trace does not have")
        known = pc.or_(values.is_null(), pc.is_in(values, value_set=tables[other][column].combine_chunks()))
        if (row := pc.index(known, False).as_py()) >= 0:
            raise _bad(of_pods, column, row, f"{values[row].as_py()} is not in table {other}")
    _check_keys(pods, of_pods)
    _check_gpus(pods, of_pods)


def _check_names(table: pa.Table, schema: TableSchema, where: str) -> None:
    known = [c.name for c in schema.columns]
    seen: set[str] = set()
    for name in table.column_names:
        if name in seen:
            raise InputError(f"column {name} occurs twice", where=where)
        seen.add(name)
        if name not in known and not name.startswith(EXTENSION_PREFIX):
            hint = did_you_mean(name, known, quoted=False) or f"name columns of your own {EXTENSION_PREFIX}..."
            raise InputError(f"table {schema.name} has no column {name}", where=where, hint=hint)
    for column in schema.columns:
        if not column.nullable and column.name not in seen:
            raise InputError(f"column {column.name} is missing", where=where, hint=column.doc)


def _cast(chunked: pa.ChunkedArray, target: pa.DataType, column: Column, where: str) -> pa.Array:
    array = _plain(chunked)
    if isinstance(array, pa.ChunkedArray):  # older pyarrow keeps chunks for dictionaries
        array = pa.concat_arrays(array.unify_dictionaries().chunks) if array.num_chunks else pa.nulls(0, array.type)
    if pa.types.is_null(array.type):
        return pa.nulls(len(array), target)
    if array.type == target and array.null_count == len(array):
        return array
    if array.type == target and pa.types.is_primitive(target):
        return array
    if not _castable(array.type, target):
        raise InputError(
            f"column {column.name} holds {array.type}, expected {_spoken(target)}"
            + (f" ({column.unit})" if column.unit else ""),
            where=where,
        )
    try:
        if pa.types.is_dictionary(target):
            # Codes by first appearance, so that equal values give equal bytes.
            return array.cast(pa.utf8()).dictionary_encode()
        if pa.types.is_map(target) and not pa.types.is_map(array.type):
            return pa.array([_pairs(value) for value in array.to_pylist()], target)
        return array.cast(target)
    except pa.ArrowTypeError:
        # Before pyarrow 21, a cast cannot reorder the fields of a struct.
        return pa.array(array.to_pylist(), target)
    except pa.ArrowInvalid as error:
        row = first_failure(array, lambda part: part.cast(target))
        raise _bad(where, column.name, row, f"{array[row].as_py()!r} is not a valid {target}") from error


def _castable(source: pa.DataType, target: pa.DataType) -> bool:
    if pa.types.is_null(source):
        return True
    if pa.types.is_dictionary(source):
        return _castable(source.value_type, target)
    if pa.types.is_dictionary(target) or pa.types.is_string(target):
        return bool(pa.types.is_string(source) or pa.types.is_large_string(source) or pa.types.is_string_view(source))
    if pa.types.is_integer(target) or pa.types.is_floating(target):
        return bool(pa.types.is_integer(source) or pa.types.is_floating(source) or pa.types.is_decimal(source))
    if pa.types.is_list(target):
        return _is_list_of(source, target.value_type)
    if pa.types.is_struct(target):
        return pa.types.is_struct(source) and all(
            source.get_field_index(f.name) >= 0 and _castable(source.field(f.name).type, f.type) for f in target
        )
    if pa.types.is_map(target):
        return _is_map(source, target.item_type)
    return bool(source == target)


def _is_map(source: pa.DataType, values: pa.DataType) -> bool:
    """Return whether the type is a map, or another tool's encoding of one (:func:`_pairs`)."""
    if pa.types.is_map(source):
        return _castable(source.item_type, values)
    if pa.types.is_struct(source):
        return all(_castable(field.type, values) for field in source)
    if not (pa.types.is_list(source) or pa.types.is_large_list(source)):
        return False
    pair = source.value_type
    if pa.types.is_struct(pair):
        return {field.name for field in pair} == {"key", "value"} and _is_map(pa.struct(list(pair)), values)
    return pa.types.is_null(pair) or _is_list_of(pair, values)


def _is_list_of(source: pa.DataType, values: pa.DataType) -> bool:
    return (pa.types.is_list(source) or pa.types.is_large_list(source)) and _castable(source.value_type, values)


def _pairs(value: Any) -> list[tuple[str, Any]] | None:
    """Decode a map saved by pandas (a list of pairs, or a struct) or Polars (a list of key and value)."""
    if value is None:
        return None
    if isinstance(value, dict):
        return [(key, item) for key, item in value.items() if item is not None]
    return [(pair["key"], pair["value"]) if isinstance(pair, dict) else tuple(pair) for pair in value]


def _spoken(target: pa.DataType) -> str:
    return "strings" if pa.types.is_dictionary(target) or pa.types.is_string(target) else str(target)


def _check_values(array: pa.Array, column: Column, where: str) -> None:
    if not column.nullable and array.null_count:
        row = int(np.flatnonzero(array.is_null().to_numpy(zero_copy_only=False))[0])
        raise _bad(where, column.name, row, "is empty; the column must be complete")
    if array.null_count == len(array):
        return
    if pa.types.is_floating(column.type):
        values = _numbers(array, 0)
        _reject(~np.isfinite(values), array, column, where, "is not a finite number")
    if column.minimum is not None:
        values = _numbers(array, column.minimum)
        text = "is negative" if column.minimum == 0 else f"is below {column.minimum}"
        if column.name == "run_us":
            text += ": leave an unknown end (often written as 0) empty, and give local times their zone"
        _reject(values < column.minimum, array, column, where, text)
    if column.maximum is not None:
        values = _numbers(array, column.maximum)
        _reject(values > column.maximum, array, column, where, f"is above {column.maximum}")
    if column.values is not None:
        codes = np.array([int(v) for v in column.values])
        values = _numbers(array, int(codes[0]))
        names = ", ".join(f"{v.value} {v.name}" for v in column.values)
        _reject(~np.isin(values, codes), array, column, where, f"is not one of {names}")
    if column.unique:
        _check_unique(array, column, where)


def _numbers(array: pa.Array, null: float) -> np.ndarray:
    if array.null_count:
        array = array.fill_null(null)
    return np.asarray(array.to_numpy(zero_copy_only=False))


def _reject(bad: np.ndarray, array: pa.Array, column: Column, where: str, text: str) -> None:
    if bad.any():
        row = int(np.argmax(bad))
        raise _bad(where, column.name, row, f"{array[row].as_py()!r} {text}")


def _check_unique(array: pa.Array, column: Column, where: str) -> None:
    present = array.drop_null()
    if pa.types.is_integer(array.type):
        numbers = present.to_numpy()
        if (numbers[1:] > numbers[:-1]).all():
            return
    if pc.count_distinct(present).as_py() == len(present):
        return
    first: dict[object, int] = {}
    for row, scalar in enumerate(array):
        value = scalar.as_py()
        if value is not None and first.setdefault(value, row) != row:
            text = f"duplicate {value!r}, first in row {first[value] + 1}"
            raise _bad(where, column.name, row, text)


def _check_keys(pods: pa.Table, where: str) -> None:
    keys = [pods.column(c).to_numpy() for c in ("attempt", "index", "workload_id")]
    order = np.lexsort(keys)
    same = np.ones(max(len(order) - 1, 0), dtype=bool)
    for values in keys:
        same &= values[order][1:] == values[order][:-1]
    if same.any():
        first, row = (int(part[np.argmax(same)]) for part in (order[:-1], order[1:]))
        workload, index, attempt = (int(k[row]) for k in reversed(keys))
        text = f"duplicate pod: workload {workload}, index {index}, attempt {attempt} is in row {first + 1} too"
        raise _bad(where, "workload_id", row, text)


def _check_gpus(pods: pa.Table, where: str) -> None:
    count, milli = (pods.column(c).to_numpy() for c in ("gpu_count", "gpu_milli"))
    for bad, text in (
        ((count == 0) & (milli != 0), "a pod without GPUs has gpu_milli 0"),
        ((count > 0) & (milli == 0), "a pod with GPUs requests at least 1 thousandth of each"),
        ((count > 1) & (milli < 1000), "a share (below 1000) is of one GPU, so gpu_count must be 1"),
    ):
        if bad.any():
            row = int(np.argmax(bad))
            raise _bad(where, "gpu_milli", row, f"{int(milli[row])} with gpu_count {int(count[row])}: {text}")


def _plain(array: pa.Array | pa.ChunkedArray) -> pa.Array:
    if not isinstance(array, pa.ChunkedArray):
        return array
    return array.chunk(0) if array.num_chunks == 1 else array.combine_chunks()  # which would copy a single chunk


def _sorted(table: pa.Table, by: str | None) -> pa.Table:
    if by is None or table.num_rows < 2:
        return table
    times = table.column(by).to_numpy()
    if (times[1:] >= times[:-1]).all():
        return table
    return table.take(np.argsort(times, kind="stable"))


def _bad(where: str, column: str, row: int, text: str) -> InputError:
    return InputError(f"column {column}, row {row + 1}: {text}", where=where)
