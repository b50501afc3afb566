"""Recognize the headers of a table of signals: its time, its places, and the quantities with their units."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import NamedTuple

from ksched.common.csv_files import ROW_NAMES
from ksched.common.signals import CARBON, PRICE
from ksched.traces.signals import units
from ksched.traces.signals.units import Unit
from ksched.traces.table_reader.factors import slots_in_header

_TIME_UNITS = {"hour": "h", "hours": "h", "h": "h", "minute": "min", "minutes": "min", "min": "min", "ms": "ms"}
_TIME_UNITS |= {"second": "s", "seconds": "s", "sec": "s", "s": "s", "excel": "excel"}
_TIME_UNITS |= {"hr": "h", "hrs": "h", "mins": "min", "secs": "s", "milliseconds": "ms"}
_BRACKETED_TIME_UNITS = _TIME_UNITS | {"days": "days", "d": "days", "us": "us", "μs": "us", "ns": "ns"}
_TIME = re.compile(r"\b((date ?)?time ?(stamp)?|date|datum|zeit(stempel)?|mtu|utc|from|start|von|anfang)\b|^(t|ts)$")
_START = re.compile(r"\b(from|start(ing)?|\w*starttime|begin(ning)?|von|anfang|d[eé]but|hb)\b")
_END = re.compile(r"\b(to|until|end(s|ing|ed)?|\w*endtime|stop|ende|bis|fin|he)\b")
_BOUND = re.compile(r"((interval|period|hour|valid|delivery|settlement) ?)*(to|until|end(ing)?|begin(ning)?|start)")
_HOUR = re.compile(r"\b(hour|hr|he|hb|stunde|heure|hora|ora)\b")
_PUBLICATION = re.compile(r"\b(updated|created|generated|published|modified)\b")
_ABOUT_TIME = re.compile(
    r"local|time|date|hourly|daily|interval|period|of|in|since|at|iso|unix|epoch|serial|dst|[ymdhst]+|\w*\d+\w*"
)
"""Further words that brackets in the header of a time may have."""
_ZONE = r"zone|region|country|area|site|location|datacenter"
_OPERATORS_PLACE = r"dnoregion|short ?name|map ?code|bzn|pnode name|settlement point( name)?"
_PLACE = re.compile(rf"\b({_ZONE}|ba|node|host|hostname|machine|server)|^({_OPERATORS_PLACE})$")
_NODE_ZONE = re.compile(rf"\b({_ZONE}|data cent(er|re)|grid|market|city|state|dc|ba|bzn)\b")
_CARBON = re.compile(r"carbon|co2|\bghg\b|emission|\bintensity\b|\b[ma]oer\b|^ci$")
_NOT_INTENSITY = re.compile(
    r"%|perc|pct|share|\b(free|low|zero|index|price|cost|tax|total|budget|energy intensity|version|ppm)\b"
    r"|\b(nox|so2|ch4|n2o|water)\b"
)
_PRICE = re.compile(r"price|preis|\bprix\b|\btariff?\b|\blmp\b|\brrp\b|\b(electricity|energy) cost")
_VAGUE = re.compile(r"(actual|values?|avg|average|mean)?")
_SEPARATORS = re.compile(r"[\s_:.,|(\[]+")


class Quantity(NamedTuple):
    """A signal's name, and the unit that its header states. That of WattTime's rates ``is_implied``."""

    name: str
    unit: Unit = Unit()
    is_implied: bool = False

    @property
    def factor(self) -> float | None:
        """The factor that gives g/kWh or a price per kWh; None unless the header settles it."""
        amount, kwh = self.unit.amount, self.unit.kwh
        if kwh is None or (amount is None and self.name == CARBON):
            return None
        return (amount or 1.0) / kwh

    @property
    def is_understood(self) -> bool:
        """Whether the unit is whole or absent. Half of a carbon intensity's will do only if it is half of g/kWh."""
        if self.name == CARBON and self.factor is None and {self.unit.amount, self.unit.kwh} - {None, 1}:
            return False
        return self.unit.is_understood

    @property
    def is_other_price(self) -> bool:
        """Whether it is a price per something other than energy, such as a machine's per hour."""
        return self.name == PRICE and self.unit.kwh is None and not self.unit.is_understood


class _SignalHeaders(frozenset[str]):
    """The keys by which the header row is told from a title above it."""

    def __contains__(self, key: object) -> bool:
        return key == ROW_NAMES or (isinstance(key, str) and (is_time(key) or names_place(key)))


USUAL_HEADERS = _SignalHeaders(["time"])


def words_of(header: str) -> str:
    """Write a header in lower case, with spaces between its words."""
    return " ".join(re.sub(r"[_.()\[\]-]", " ", units.split_camel_case(header)).split())


def is_time(header: str) -> bool:
    """Return whether a header names a time, which may be the end of an interval."""
    if header == ROW_NAMES or _TIME.search(words_of(header)):
        return True
    words = words_of(re.sub(r"[(\[].*", "", header))
    return words_of(header) in _TIME_UNITS or words == "hour" or bool(_BOUND.fullmatch(words))


def is_start(header: str) -> bool:
    """Return whether a header says that its time is the start of the row's interval."""
    return bool(_START.search(words_of(header)))


def is_end(header: str) -> bool:
    """Return whether a header says that its time is the end of the row's interval."""
    return bool(_END.search(words_of(header))) and not is_start(header)


def is_publication(header: str) -> bool:
    """Return whether a time says when the row was written."""
    return bool(_PUBLICATION.search(words_of(header)))


def is_hour(header: str) -> bool:
    """Return whether a header may name the number of an hour of the day."""
    return bool(_HOUR.search(words_of(header))) and quantity_of(header) is None


def numbers_intervals(header: str) -> bool:
    """Return whether a header may name the number of an interval within a day or an hour."""
    return bool(re.search(r"\b(period|interval)$", words_of(header)))


def is_utc(header: str) -> bool:
    """Return whether a header names UTC, or an offset from it. Unlike a local time, that is never ambiguous."""
    return bool(re.search(r"\b(utc|gmt)\b", words_of(header)))


def time_units(header: str) -> list[str]:
    """Return the units of relative times that a header states."""
    if slots := slots_in_header(header):
        return [slots]
    bracketed = [_BRACKETED_TIME_UNITS.get(word) for word in _bracketed_words(re.sub(r"\w+/\w+", "", header))]
    if any(bracketed):
        return list(dict.fromkeys(filter(None, bracketed)))
    stated = re.search(r"(\w+)( (since|from|after) .*| ending| beginning)?$", words_of(header))
    return [_TIME_UNITS[stated[1]]] if stated and stated[1] in _TIME_UNITS else []


def unknown_in_brackets(header: str) -> str:
    """Return the words in the brackets of a time's header that say nothing known. Its time zone has been removed."""
    if header == ROW_NAMES or slots_in_header(header):
        return ""
    words = [word for word in _bracketed_words(header) if word not in _BRACKETED_TIME_UNITS]
    return " ".join(word for word in words if not any(known.fullmatch(word) for known in (_START, _END, _ABOUT_TIME)))


def unknown_words(header: str) -> set[str]:
    """Return the words of a time's header that are not about times."""
    words = set(re.findall(r"[^\W_]+", header)) - _BRACKETED_TIME_UNITS.keys() - {"valid", "delivery", "settlement"}
    return {word for word in words if not any(known.fullmatch(word) for known in (_TIME, _START, _END, _ABOUT_TIME))}


def _bracketed_words(header: str) -> list[str]:
    return re.findall(r"[^\W_]+", " ".join(re.findall(r"[(\[](.*?)[)\]]", units.split_camel_case(header))))


def names_place(header: str) -> bool:
    """Return whether a header names a node, a zone or the like."""
    return bool(_PLACE.search(words_of(header)))


def names_zone(column: str) -> bool:
    """Return whether a column or a label of the nodes says where they are."""
    return bool(_NODE_ZONE.search(words_of(column)))


def is_speed(header: str) -> bool:
    """Return whether a header names the speed of nodes, and not another one, such as that of the wind."""
    return bool(re.fullmatch(r"(node |relative )?speeds?( factor)?( ?%| percent| pct)?", words_of(header)))


def is_percentage(header: str) -> bool:
    """Return whether a header says that its values are percentages."""
    return bool(re.search(r"%|\b(percent|pct)$", words_of(header)))


def is_factor(header: str) -> bool:
    """Return whether a header says that its values are factors."""
    return bool(re.search(r"\b(factor|relative)\b", words_of(header)))


def is_forecast(header: str) -> bool:
    """Return whether a header names predicted values."""
    return bool(re.search(r"forecast|predict", words_of(header)))


def is_component(header: str) -> bool:
    """Return whether a header names one term of a locational price."""
    return bool(re.search(r"component|congestion|\bloss|system energy", words_of(header)))


def is_vague(header: str) -> bool:
    """Return whether a header, such as ``value``, leaves open what is measured."""
    return bool(_VAGUE.fullmatch(words_of(header)))


def quantity_of(header: str) -> Quantity | None:
    """Recognize carbon intensity, the price of electricity, or a quantity that only looks like a price."""
    words = words_of(header)
    if "health damage" in words:  # WattTime values it in dollars per MWh, but nobody pays that
        return Quantity("health_damage")
    mass = units.mass_per_energy(header)
    if _CARBON.search(words) or (mass.amount and mass.kwh and not _is_price_in_pounds(words)):
        if _NOT_INTENSITY.search(words) or _is_amount(words, mass):
            return None
        if re.search("[ma]oer", words) and mass == Unit():
            return Quantity(CARBON, Unit(units.GRAMS_PER_POUND, 1000), is_implied=True)
        return Quantity(CARBON, mass)
    money = units.money_per_energy(header)
    if _PRICE.search(words) and money.kwh is None:
        return Quantity(PRICE, units.money_per_power(header) or money)
    if _PRICE.search(words) or (money.amount and money.kwh):
        return Quantity(PRICE, money)
    return None


def _is_amount(words: str, mass: Unit) -> bool:
    """Return whether a header gives emissions, rather than emissions per energy. ``carbon_g`` is short for g/kWh."""
    if mass.amount is None or mass.kwh is not None or re.search("intensity|factor|[ma]oer", words):
        return False
    return mass != Unit(1.0) or bool(re.search(r"\bg(rams?)? ?co2", words))


def _is_price_in_pounds(words: str) -> bool:
    return "pound" in words and bool(_PRICE.search(words))


def splits(header: str) -> Iterator[tuple[str, str]]:
    """Yield each way to read a header as a place and the rest, as in ``DE price``, the longest place first."""
    parts = [(header, "")]
    for separator in _SEPARATORS.finditer(header):
        before = header[: separator.start()]
        after = header[separator.end() :].rstrip(")]")
        parts += [(before, after), (after, before)]
    yield from sorted(parts, key=lambda part: -len(part[0]))
