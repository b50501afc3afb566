"""Keep the rows of a cloud's export that price the cluster's machines: those of its region, with Linux."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc

from ksched.common.nouns import first_of
from ksched.objects.wellknown import REGION_LABEL
from ksched.traces.jobs.usual_columns import Taken
from ksched.traces.price_table import ON_DEMAND, SPOT, PricedNode
from ksched.traces.rows import Rows, matches

_MOST_NAMES = 4
_AZURE_MACHINES = r"(?i)^virtual machines|^\S+ series( linux)?$"


def relevant_rows(rows: Rows, own: Mapping[str, Taken], nodes: Sequence[PricedNode]) -> Rows:
    """Drop the rows of other regions, systems and products. ``own`` has the columns of ``PRICE_COLUMNS``."""
    if "region" in own:
        rows = _in_region(rows, own["region"].column, nodes)
    if "os" in own:
        rows = _with_linux(rows, own["os"].column, own["instance_type"].column)
    if "product_name" in own and "meter" in own:
        rows = _azure_machines(rows, own["product_name"].column, own["meter"].column)
    return rows


def _in_region(rows: Rows, column: str, nodes: Sequence[PricedNode]) -> Rows:
    places = {place.casefold() for node in nodes for place in (node.labels.get(REGION_LABEL), node.zone) if place}
    cells = rows.text(column)
    regions = cells.drop_null().unique().to_pylist()
    others = [region for region in regions if not any(_is_in(place, region) for place in places)]
    if len(others) < len(regions):
        is_other = pc.is_in(cells, value_set=pa.array(others, pa.utf8()))
        return rows.without(np.asarray(is_other), "another region")
    if len(regions) > 1 or (regions and places):
        text = f"no node is known to be in {first_of(regions, _MOST_NAMES)}; keep only the prices of their region"
        rows.warn(column, "other-region", text)
    return rows


def _is_in(place: str, region: str) -> bool:
    """Return whether a place is a region, or one of its zones as AWS, Google or Azure name them."""
    name = re.escape(region.casefold().replace(" ", ""))
    return re.fullmatch(rf"{name}(-?[a-z]|-\d)?", place) is not None


def _with_linux(rows: Rows, column: str, type_column: str) -> Rows:
    """Drop the other systems of each type that has a price for Linux."""
    is_linux = matches(rows.text(column), r"(?i)^linux(/unix)?$")
    types = rows.text(type_column)
    has_linux = np.asarray(pc.is_in(types, value_set=types.filter(pa.array(is_linux))))
    is_other = matches(rows.text(column), ".") & ~is_linux
    return rows.without(has_linux & is_other, "not Linux")


def _azure_machines(rows: Rows, product: str, meter: str) -> Rows:
    """Translate Azure's retail prices, which list a size once for each service, licence and way to pay."""
    is_machine = matches(rows.text(product), _AZURE_MACHINES)
    if not is_machine.any():
        return rows
    rows = rows.without(~is_machine, "not a virtual machine")
    rows = rows.without(matches(rows.text(product), "(?i)windows"), "not Linux")
    # Low priority is not for sale to clusters, and the price of a reservation is that of its whole term.
    rows = rows.without(matches(rows.text(meter), "(?i)low priority"), "low priority")
    for column in ("type", "price_type", "pricetype"):
        rows = rows.without(matches(rows.text(column), "(?i)reservation|devtest|savings"), "not pay-as-you-go")
    if "capacity_type" in rows:
        return rows
    is_spot = matches(rows.text(meter), r"(?i)\bspot\b")
    return rows.with_columns({"capacity_type": pa.array(np.where(is_spot, SPOT, ON_DEMAND), pa.utf8())})
