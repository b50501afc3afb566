"""Read a node column of carbon intensity, or of the price of electricity, as a signal that never changes."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Any

import numpy as np
import pyarrow as pa

from ksched.common.signals import CARBON, PRICE, Signal, constant_series
from ksched.objects.own_cells import column_text
from ksched.traces.rows import TableRows
from ksched.traces.signals.headers import quantity_of, words_of
from ksched.traces.signals.reading import signal_fields, unit_factor

_PLAIN_NAMES = {
    CARBON: re.compile(r"(grid )?((carbon|co2\w*|ghg)( intensity)?|(co2\w* )?emissions? (factor|intensity))"),
    PRICE: re.compile(r"(electricity|elec|energy|power|grid) (price|cost|tariff)"),
}
"""The headers that need no unit per kWh. Others, such as ``embodied_carbon``, may well mean something else."""
_MAX_GRAMS_PER_KWH = 5000
"""No grid comes near it, so larger values are amounts, such as a node's embodied carbon."""


def constant_signals(
    rows: TableRows, columns: Mapping[str, pa.Array]
) -> tuple[dict[str, Signal], dict[str, dict[str, Any]]]:
    """Find the signals among the own ``columns`` of a node table, and by header the fields of their records.

    Each has a series for each value of its column.
    """
    signals: dict[str, Signal] = {}
    fields = {}
    for header, cells in columns.items():
        quantity = quantity_of(header)
        if quantity is None or quantity.name not in _PLAIN_NAMES.keys() - signals or not quantity.is_understood:
            continue
        if quantity.unit.kwh is None and not _PLAIN_NAMES[quantity.name].fullmatch(words_of(header)):
            continue
        is_numeric = pa.types.is_floating(cells.type) or pa.types.is_integer(cells.type)
        values = cells.to_numpy(zero_copy_only=False).astype(np.float64) if is_numeric else np.array([np.nan])
        if not np.isfinite(values).all():
            rows.warn(header, "constant-signal", f"not read as the signal {quantity.name}: each node needs a number")
            continue
        factor = unit_factor(rows, header, quantity, float(np.median(np.abs(values))))
        if quantity.name == CARBON and not 0 <= values.min() * factor <= values.max() * factor <= _MAX_GRAMS_PER_KWH:
            rows.warn(header, "constant-signal", "not read as the signal carbon: no grid has such values")
            continue
        series = {column_text(value): constant_series(value * factor) for value in np.unique(values).tolist()}
        signals[quantity.name] = Signal(header, series)
        fields[header] = signal_fields(quantity, factor, values)
    return signals, fields
