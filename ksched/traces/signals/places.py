"""Match the places that a table of signals names to the values of the nodes' columns."""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping
from functools import cache
from importlib.resources import files

from ksched.common.csv_files import column_key
from ksched.common.signals import BY_NODE
from ksched.traces.signals import headers

NodeValues = Mapping[str, Collection[str]]
"""The values that nodes have in each of their columns, as text. Their names are under ``BY_NODE``."""

_AREA_TYPE = re.compile(r"^(bzn|cta|mba|cty)\|")
"""ENTSO-E's prefixes, as in ``BZN|NL``."""
_JOINT_ZONES = {"de_lu": "de", "de_at_lu": "de", "germany/luxembourg": "de"}
_OTHER_NAMES = {"united_kingdom": "gb", "great_britain": "gb", "czechia": "cz"}
_OPERATOR = re.compile(r"caiso|ercot|isone|miso|nyiso|pjm")
_GRID_CODE = re.compile(r"[A-Z]{2}(\d|(-[A-Z\d]+)*)")
"""A country or a part of its grid: PL, DK1, US-CAL-CISO."""
_NOT_GRIDS = re.compile(r"CO2|CI|DA|RT|MW|MJ|GJ|EF|KG|LB|(AZ|DC)\d")
"""Abbreviations in headers, and numbered availability zones and data centres."""


def normalized(place: str) -> str:
    """Ignore the case and the separators of a name, which the import of nodes may have changed."""
    return _AREA_TYPE.sub("", column_key(place)).removesuffix(".0")


@cache
def _countries() -> dict[str, str]:
    """Return the ISO code of each country by its English name, both :func:`normalized`."""
    lines = (files("tzdata") / "zoneinfo" / "iso3166.tab").read_text(encoding="utf-8").splitlines()
    rows = [line.split("\t") for line in lines if not line.startswith("#")]
    return {normalized(name.partition(" (")[0]): code.lower() for code, name in rows} | _OTHER_NAMES


def spellings(values: Collection[str]) -> dict[str, str]:
    """Return the values of a column of the nodes, by each :func:`normalized` name that stands for them."""
    exact = {normalized(value): value for value in sorted(values) if value}
    by_code = {code: exact[name] for name, code in _countries().items() if name in exact} | exact
    names = _countries() | _JOINT_ZONES
    return {name: by_code[code] for name, code in names.items() if code in by_code} | by_code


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
    """Return the first word of a header or a file's name that looks like the code or the name of a grid."""
    words = re.findall(r"[^\W_]+(?:-[A-Z]+\d?)*", name)
    return next((word for word in words if _is_grid(word) or is_known_grid(word)), None)


def is_known_grid(name: str) -> bool:
    """Return whether a name is a country's, an operator's, or a code such as ``SE`` or ``se3``, unlike ``at``."""
    key = normalized(name)
    if key in _countries() or _OPERATOR.match(key):
        return True
    is_code = _is_grid(name.upper()) and key[:2] in _countries().values()
    return is_code and (name.isupper() or key[-1].isdigit())


def is_other_grid(place: str, zones: Collection[str]) -> bool:
    """Return whether a place and some zones are all codes of grids, and a zone is neither within it nor around it."""
    if not all(_is_grid(_as_code(name)) for name in (place, *zones)):
        return False
    place = normalized(_as_code(place))
    codes = [normalized(_as_code(zone)) for zone in zones]
    return not all(code.startswith(place) or place.startswith(code) or place.endswith(f"_{code}") for code in codes)


def _as_code(name: str) -> str:
    """Accept a country's name, and a short code in lower case, unlike the region of a cloud, such as ``eu-north-1``."""
    name = _countries().get(normalized(name)) or name.rpartition("|")[2]
    return name if "-" in name else name.upper()


def _is_grid(word: str) -> bool:
    return bool(_GRID_CODE.fullmatch(word)) and not _NOT_GRIDS.fullmatch(word)
