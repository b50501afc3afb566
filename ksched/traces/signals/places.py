"""Match the places that a table of signals names to the values of the nodes' columns."""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping

from ksched.common.csv_files import column_key
from ksched.common.signals import BY_NODE
from ksched.traces.signals import headers

NodeValues = Mapping[str, Collection[str]]
"""The values that nodes have in each of their columns, as text. Their names are under ``BY_NODE``."""

_AREA_TYPE = re.compile(r"^(bzn|cta|mba|cty)\|")
"""ENTSO-E's prefixes, as in ``BZN|NL``."""
_JOINT_ZONES = {"de_lu": "de", "de_at_lu": "de"}
_GRID_CODE = re.compile(r"[A-Z]{2}(\d|(-[A-Z\d]+)*)")
"""A country or a part of its grid: PL, DK1, US-CAL-CISO."""
_NOT_GRIDS = re.compile(r"CO2|CI|DA|RT|MW|MJ|GJ|EF|KG|LB|(AZ|DC)\d")
"""Abbreviations in headers, and numbered availability zones and data centres."""


def normalized(place: str) -> str:
    """Ignore the case and the separators of a name, which the import of nodes may have changed."""
    return _AREA_TYPE.sub("", column_key(place)).removesuffix(".0")


def spellings(values: Collection[str]) -> dict[str, str]:
    """Return the values of a column of the nodes, by each :func:`normalized` name that stands for them."""
    exact = {normalized(value): value for value in sorted(values) if value}
    joint = {zone: exact[country] for zone, country in _JOINT_ZONES.items() if country in exact}
    return joint | exact


def zone_columns(nodes: NodeValues) -> NodeValues:
    """Select the columns that say where the nodes are."""
    return {column: values for column, values in nodes.items() if column != BY_NODE and headers.names_zone(column)}


def zone_in_name(name: str, nodes: NodeValues) -> tuple[str, str] | None:
    """Return the column and the value of the nodes' zone that a name such as ``de_prices`` has; None if it has none."""
    words = f"_{column_key(re.sub(r'[.,()]', ' ', name))}_"
    found = []
    for column, values in zone_columns(nodes).items():
        for spelling, value in spellings(values).items():
            if len(spelling) > 1 and not spelling.isdecimal() and f"_{spelling}_" in words:
                found.append((column, value))
    return max(found, key=lambda zone: len(zone[1]), default=None)


def grid_in_name(name: str) -> str | None:
    """Return the first word of a header or a file's name that looks like the code of a grid."""
    return next(filter(_is_grid, re.findall(r"[^\W_]+(?:-[A-Z]+\d?)*", name)), None)


def is_other_grid(place: str, zones: Collection[str]) -> bool:
    """Return whether a place and some zones are all codes of grids, and a zone is neither within it nor around it."""
    if not all(_is_grid(_as_code(name)) for name in (place, *zones)):
        return False
    place = normalized(place)
    codes = [normalized(zone) for zone in zones]
    return not all(code.startswith(place) or place.startswith(code) or place.endswith(f"_{code}") for code in codes)


def _as_code(name: str) -> str:
    """Accept a short code in lower case, unlike the region of a cloud, such as ``eu-north-1``."""
    name = name.rpartition("|")[2]
    return name if "-" in name else name.upper()


def _is_grid(word: str) -> bool:
    return bool(_GRID_CODE.fullmatch(word)) and not _NOT_GRIDS.fullmatch(word)
