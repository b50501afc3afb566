"""Array type aliases, and helpers for dense and sparse columns."""

from __future__ import annotations

from typing import Any, TypeAlias, TypeVar

import numpy as np
import numpy.typing as npt

IntArray: TypeAlias = npt.NDArray[np.intp]
Int32Array: TypeAlias = npt.NDArray[np.int32]
Int64Array: TypeAlias = npt.NDArray[np.int64]
FloatArray: TypeAlias = npt.NDArray[np.float64]
BoolArray: TypeAlias = npt.NDArray[np.bool_]
StrArray: TypeAlias = npt.NDArray[np.str_]
AnyArray: TypeAlias = npt.NDArray[Any]

S = TypeVar("S", bound=np.generic)


def readonly(array: npt.NDArray[S]) -> npt.NDArray[S]:
    """Return a read-only view of ``array``."""
    view = array.view()
    view.setflags(write=False)
    return view


class RowViews(list[Any]):
    """A memoryview of each row of an array. Single elements are read and written faster there."""

    def __init__(self, array: AnyArray) -> None:
        super().__init__(row.data for row in array)
        self._array = array

    def __reduce__(self) -> tuple[Any, ...]:
        return RowViews, (self._array,)  # a memoryview cannot be copied


def grown(array: npt.NDArray[S], capacity: int, fill: int = 0) -> npt.NDArray[S]:
    """Return a copy of ``array`` whose last axis holds ``capacity`` entries, new ones set to ``fill``."""
    larger = np.full((*array.shape[:-1], capacity), fill, dtype=array.dtype)
    larger[..., : array.shape[-1]] = array
    return larger


def delete_row(array: AnyArray, row: int, count: int, fill: int = 0) -> None:
    """Delete ``row`` of the first ``count`` on the last axis, shift the later ones up and ``fill`` the last."""
    array[..., row : count - 1] = array[..., row + 1 : count]
    array[..., count - 1] = fill


def add_count(counts: dict[Any, int], key: Any, amount: int) -> None:
    """Add to a count in a mapping that has no zeros."""
    count = counts.get(key, 0) + amount
    if count:
        counts[key] = count
    else:
        counts.pop(key, None)


def mean_of_known(values: FloatArray) -> FloatArray:
    """Return each row's mean without its NaNs. Unlike ``np.nanmean``, it is silent about a row that has only these."""
    is_known = ~np.isnan(values)
    count = is_known.sum(axis=1)
    return np.asarray(np.where(is_known, values, 0).sum(axis=1) / np.where(count, count, np.nan))


def deviation_of_known(values: FloatArray) -> FloatArray:
    """Return each row's standard deviation, likewise."""
    return np.sqrt(mean_of_known((values - mean_of_known(values)[:, None]) ** 2))
