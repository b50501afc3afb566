"""Capacity reservations: each is for a number of machines of one type, in whichever NodePool they are launched."""

from __future__ import annotations

from collections.abc import Mapping
from typing import NamedTuple

from ksched.features.autoscaling.karpenter.catalogue import identity_of
from ksched.objects import Node
from ksched.traces.price_table import RESERVED, PriceTable


class Reservation(NamedTuple):
    """Node ``groups`` that have at most ``size`` machines together."""

    groups: tuple[str, ...]
    size: int


def reservations(
    shapes: Mapping[str, Node], recorded_sizes: Mapping[str, int], table: PriceTable | None
) -> list[Reservation]:
    """Size the reservations of some groups by the table's supply, or else by the recorded machines."""
    members: dict[tuple[str, str, int | None], list[str]] = {}
    for group, shape in shapes.items():
        name, capacity_type, zone = identity_of(shape.metadata.labels)
        if capacity_type != RESERVED:
            continue
        row = (table and table.row_for(name, capacity_type, zone)) or {}
        supply = row.get("supply")
        if supply is not None:  # a row without a zone has one supply for all zones
            zone = row["zone"] or ""
        members.setdefault((name, zone, supply), []).append(group)
    found = []
    for (_, _, supply), groups in members.items():
        recorded = sum(recorded_sizes.get(group, 0) for group in groups)
        found.append(Reservation(tuple(groups), recorded if supply is None else supply))
    return found
