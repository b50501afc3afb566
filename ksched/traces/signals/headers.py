"""Recognize the headers of a table of signals: its time, its places, and the quantities with their units."""

from __future__ import annotations

import re
import unicodedata
from collections.abc import Iterator
from typing import NamedTuple

from ksched.common.csv_files import ROW_NAMES
from ksched.common.signals import CARBON, PRICE

_TIME_UNITS = {"hour": "h", "hours": "h", "h": "h", "minute": "min", "minutes": "min", "min": "min", "ms": "ms"}
_TIME_UNITS |= {"second": "s", "seconds": "s", "sec": "s", "s": "s", "excel": "excel"}
_TIME = re.compile(r"\b((date ?)?time ?(stamp)?|date|datum|zeit(stempel)?|mtu|utc|from|start|von|anfang)\b|^(t|ts)$")
_END = re.compile(r"\b(to|until|end|ende|bis|updated|created|generated)\b")
_PLACE = re.compile(r"\b(zone|region|country|area|ba|site|location|datacenter|node|host|hostname|machine|server)")
_CARBON = re.compile(r"carbon|co2|\bghg\b|emission|\bintensity\b|\bmoer\b|\baoer\b|^ci$")
_NOT_INTENSITY = re.compile(r"%|perc|pct|share|\b(free|low|zero|index|price|cost|tax|total|budget|energy intensity)\b")
_PRICE = re.compile(r"price|preis|\bprix\b|\btariff?\b|\blmp\b|\brrp\b|\b(electricity|energy) cost")
_MONEY = r"(eur|euros?|usd|gbp|chf|dkk|nok|sek|pln|aud|cad|inr|jpy|cny|[€$£¥])"
_CENTS = r"(cents?|ct|c|pence|p|øre|öre|¢)"
_PER_ENERGY = r" ?(/|per )? ?[km]wh\b"
_GRAMS = {"g": 1.0, "kg": 1e3, "t": 1e6, "lb": 453.59237}
_MASS = re.compile(r"\b(g|kg|t|lb)(s|rams?|onnes?|ons?)? ?(co2|/|per\b|[km]wh)")
_VAGUE = re.compile(r"(actual|values?|avg|average|mean)?")
_SEPARATORS = re.compile(r"[\s_:.,|(\[]+")


class Quantity(NamedTuple):
    """A signal's name, and the factor that gives g/kWh or a price per kWh. That is None if no unit is stated."""

    name: str
    factor: float | None = None


class _SignalHeaders(frozenset[str]):
    """The keys by which the header row is told from a title above it."""

    def __contains__(self, key: object) -> bool:
        return key == ROW_NAMES or (isinstance(key, str) and (is_time(key) or names_place(key)))


USUAL_HEADERS = _SignalHeaders(["time"])


def _words(header: str) -> str:
    """Write a header in lower case, with spaces between its words."""
    text = unicodedata.normalize("NFKC", header)
    text = re.sub(r"(?<=[a-z]{2})(?=[A-Z][a-z]{2}|UTC)", " ", text)
    return " ".join(re.sub(r"[_.()\[\]-]", " ", text.casefold()).split())


def is_time(header: str) -> bool:
    """Return whether a header names a time, which may be the end of an interval."""
    words = _words(header)
    return header == ROW_NAMES or words in _TIME_UNITS or words in ("to", "end") or bool(_TIME.search(words))


def is_end(header: str) -> bool:
    """Return whether a time is not the start of the row's interval."""
    return bool(_END.search(_words(header)))


def time_unit(header: str) -> str | None:
    """Return the unit of relative times that a header states."""
    return _TIME_UNITS.get(_words(header).rpartition(" ")[2])


def time_zone(header: str) -> str | None:
    """Return the time zone that a header states, as in ``MTU (CET/CEST)``."""
    stated = re.search(r"\b(utc|gmt|cet|eet|wet)\b(?! ?\+)", _words(header))
    return None if stated is None else stated[1].upper().replace("GMT", "UTC")


def names_place(header: str) -> bool:
    """Return whether a header names a node, a zone or the like."""
    return bool(_PLACE.search(_words(header)))


def is_forecast(header: str) -> bool:
    """Return whether a header names predicted values."""
    return bool(re.search(r"forecast|predict", _words(header)))


def is_vague(header: str) -> bool:
    """Return whether a header, such as ``value``, leaves open what is measured."""
    return bool(_VAGUE.fullmatch(_words(header)))


def quantity_of(header: str) -> Quantity | None:
    """Recognize carbon intensity or the price of electricity."""
    words = _words(header)
    per_kwh = None
    if energy := re.search(r"([km])wh\b", words):
        per_kwh = 1.0 if energy[1] == "k" else 1e-3
    mass = _MASS.search(words)
    if _CARBON.search(words) or (mass and per_kwh):
        if _NOT_INTENSITY.search(words):
            return None
        if mass and per_kwh:
            return Quantity(CARBON, _GRAMS[mass[1]] * per_kwh)
        if "moer" in words:  # WattTime's unit
            return Quantity(CARBON, _GRAMS["lb"] * 1e-3)
        is_amount = mass is not None and "intensity" not in words
        return None if is_amount else Quantity(CARBON, per_kwh)
    if per_kwh and re.search(rf"(?<!\w){_CENTS}{_PER_ENERGY}", words):
        return Quantity(PRICE, per_kwh / 100)
    if _PRICE.search(words) or re.search(_MONEY + _PER_ENERGY, words):
        return Quantity(PRICE, per_kwh)
    return None


def splits(header: str) -> Iterator[tuple[str, str]]:
    """Yield each way to read a header as a place and the rest, as in ``DE price``, the longest place first."""
    parts = [(header, "")]
    for separator in _SEPARATORS.finditer(header):
        before = header[: separator.start()]
        after = header[separator.end() :].rstrip(")]")
        parts += [(before, after), (after, before)]
    yield from sorted(parts, key=lambda part: -len(part[0]))
