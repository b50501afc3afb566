"""Parse the time zone that a header or a cell states."""

from __future__ import annotations

import re
import unicodedata
from datetime import datetime
from functools import cache
from typing import NamedTuple
from zoneinfo import ZoneInfo, available_timezones

from ksched.traces.signals.headers import unknown_words


class _Region(NamedTuple):
    """A zone, the abbreviations of its standard and summer time, and the names of its clock whichever of them holds."""

    zone: str
    standard: str
    summer: str
    names: tuple[str, ...] = ()


_REGIONS = (
    _Region("CET", "cet", "cest", ("cet",)),
    _Region("CET", "mez", "mesz", ("mez",)),
    _Region("EET", "eet", "eest", ("eet",)),
    _Region("WET", "wet", "west", ("wet",)),
    _Region("Europe/London", "gmt", "bst", ("uk time",)),
    _Region("America/New_York", "est", "edt", ("et", "ept")),
    _Region("America/Chicago", "cst", "cdt", ("ct", "cpt")),
    _Region("America/Denver", "mst", "mdt", ("mt", "mpt")),
    _Region("America/Los_Angeles", "pst", "pdt", ("pt", "ppt")),
    _Region("Australia/Sydney", "aest", "aedt", ("aet",)),
    _Region("Pacific/Auckland", "nzst", "nzdt", ("nzt",)),
    _Region("Asia/Tokyo", "jst", "jst"),
    _Region("Asia/Seoul", "kst", "kst"),
)
_AMBIGUOUS = ("cst", "ist")
"""China, Cuba and Chicago; India, Ireland and Israel. Only ``--timezone`` can tell."""
_SPELLED_OUT = {
    r"\b([cew])(?:entral|astern|estern) european (?:standard )?time": r"\1et",
    r"\b([cew])(?:entral|astern|estern) european summer time": r"\1est",
    r"\baustralian eastern ([sd])(?:tandard|aylight) time": r"ae\1t",
    "british summer time": "bst",
    "greenwich mean time|coordinated universal time": "utc",
}
_AMERICAN = re.compile(r"\b(eastern|central|mountain|pacific)\b(?: (standard|daylight|prevailing)( savings?)?)?")
"""Other continents use these words too, so they count only in a text that has no unknown word."""
_OF_AMERICA = {"us", "usa", "canada", "north", "america", "american"}
_SEASON = re.compile(r"\b(?!local )[a-z]+ (standard|summer|winter|daylight|mean) time")
_AREAS = "africa|america|antarctica|asia|atlantic|australia|europe|indian|pacific|etc|us|canada"
_IANA = re.compile(rf"(?<![a-z])({_AREAS})(/[\w+-]+)+")
_OFFSET = re.compile(r"(?:(?:utc|gmt) ?|(?<=[(\[]))([-+]) ?(\d\d?)(?::?([0-5]\d))?(?![\d.,:])(?: ?h\b)?")
_LIKE_ABBREVIATION = re.compile(r"(?<![A-Za-z])(?!DST|LAST|OUT|INT)([A-Z]{2,3}T|MSK)(?![A-Za-z])")
_MAX_OFFSET_HOURS = 14
_YEAR = 2025
"""Abbreviations mean what they meant in this year."""


class StatedZone(NamedTuple):
    """A time zone in a text.

    Attributes:
        name: As pandas knows it. None if the text states none.
        rest: The other words of the text, in lower case.
        region: If an abbreviation was read as a fixed offset, the zone whose clock people also call by it.
    """

    name: str | None
    rest: str = ""
    region: str | None = None


def stated_zone(text: str, given: str | None = None) -> StatedZone:
    """Find the time zone in a header. The ``given`` zone decides what an abbreviation means, if it has that one.

    Raises:
        ValueError: The text states several zones or an unknown one. A name in words may be unknown if a zone is given.
    """
    text = unicodedata.normalize("NFKC", text).replace("\N{MINUS SIGN}", "-").replace("\N{EN DASH}", "-")
    text = re.sub(r"(?<=[a-z\d])(?=UTC|GMT|CET)", " ", text)
    lower = text.casefold()
    if iana := _IANA.search(lower):
        if iana[0] not in _zones():
            raise ValueError(f"there is no time zone {text[iana.start() : iana.end()]}")
        return StatedZone(_zones()[iana[0]], lower.replace(iana[0], " "))

    offsets = {_offset_zone(_minutes(*offset)) for offset in _OFFSET.findall(lower)}
    rest = _OFFSET.sub(" ", lower).replace("_", " ")
    for name, abbreviation in _SPELLED_OUT.items():
        rest = re.sub(name, abbreviation, rest)
    rest, american = _AMERICAN.subn(lambda name: f"{name[1][0]}{(name[2] or 'prevailing')[0]}t", rest)
    if re.search(r"\b(utc|gmt) ?[-+] ?\d", rest):
        raise ValueError("its offset from UTC is not hours and minutes")
    for region in _REGIONS:
        rest, pairs = re.subn(
            rf"\b({region.standard}\W+{region.summer}|{region.summer}\W+{region.standard})\b", "", rest
        )
        if pairs:
            return StatedZone(region.zone, rest)
    if len(offsets) > 1:
        raise ValueError("it states several offsets from UTC")
    if offsets:
        return StatedZone(offsets.pop())

    zones = _named_zones(text, rest, "America/Chicago" if american else given)  # spelled out, CST is not ambiguous
    if len({zone.name for zone in zones}) > 1:
        raise ValueError("it states several time zones")
    has_other_words = any(unknown_words(zone.rest) - _OF_AMERICA for zone in zones)
    if _SEASON.search(rest) or (american and has_other_words):
        if given is None:
            raise ValueError("the name of its time zone is unknown, and no --timezone replaces it")
        return StatedZone(None, lower)
    return zones[0] if zones else _zone_of_city(rest)


def is_standard_time(abbreviation: str) -> bool:
    """Return whether an abbreviation marks the later of two equal times when daylight saving ends."""
    return any(abbreviation.casefold() == region.standard for region in _REGIONS)


def _named_zones(text: str, words: str, given: str | None) -> list[StatedZone]:
    """List the zones that the abbreviations and names among some words stand for."""
    meanings: dict[str, tuple[str, str | None]] = {}
    for region in _REGIONS:
        meanings |= {word: (zone, region.zone) for word, zone in _abbreviations(region.zone, region).items()}
    for word in _AMBIGUOUS:
        meanings.pop(word, None)
    if given is not None and given.casefold() in _zones():
        meanings |= {word: (zone, given) for word, zone in _abbreviations(_zones()[given.casefold()]).items()}
    meanings |= {name: (region.zone, None) for region in _REGIONS for name in region.names}
    meanings |= dict.fromkeys(["utc", "gmt", "zulu", "z"], ("UTC", None))

    for word in _LIKE_ABBREVIATION.findall(text):
        is_stated = re.search(rf"[(\[_ ]{word}(\W|$)", text) and (not text.isupper() or f"({word})" in text)
        if word.casefold() not in meanings and (is_stated or word.casefold() in _AMBIGUOUS):
            raise ValueError(f"the time zone {word} is unknown or ambiguous")
    pattern = rf"\b({'|'.join(sorted(map(re.escape, meanings), key=len, reverse=True))})\b"
    rest = re.sub(pattern, " ", words)
    return [StatedZone(meanings[word][0], rest, meanings[word][1]) for word in re.findall(pattern, words)]


def _abbreviations(zone: str, region: _Region | None = None) -> dict[str, str]:
    """Return the fixed offset of a zone's standard time and summer time, by their abbreviations."""
    seasons = [datetime(_YEAR, month, 1, tzinfo=ZoneInfo(zone)) for month in (1, 7)]
    winter, summer = sorted(seasons, key=_offset_minutes)
    names = (region.standard, region.summer) if region else (str(winter.tzname()), str(summer.tzname()))
    offsets = [_offset_zone(_offset_minutes(time)) for time in (winter, summer)]
    return {name.casefold(): offset for name, offset in zip(names, offsets, strict=True) if name.isalpha()}


def _zone_of_city(words: str) -> StatedZone:
    """Recognize ``(Berlin)`` and ``(New York time)``."""
    for city in re.findall(r"[(\[] ?([a-z ]+?)(?: time)? ?[)\]]", words):
        ending = "/" + city.replace(" ", "_")
        zones = [zone for key, zone in _zones().items() if key.endswith(ending) and _IANA.fullmatch(key)]
        if zones:
            return StatedZone(zones[0], words.replace(city, " "))
    return StatedZone(None, words)


def _offset_minutes(time: datetime) -> int:
    offset = time.utcoffset()
    assert offset is not None
    return int(offset.total_seconds() // 60)


def _minutes(sign: str, hours: str, minutes: str) -> int:
    if int(hours) > _MAX_OFFSET_HOURS:
        raise ValueError(f"no time zone is {hours} hours from UTC")
    size = 60 * int(hours) + int(minutes or 0)
    return -size if sign == "-" else size


def _offset_zone(minutes: int) -> str:
    if not minutes:
        return "UTC"
    hours, rest = divmod(abs(minutes), 60)
    return f"UTC{'-' if minutes < 0 else '+'}{hours:02}:{rest:02}"


@cache
def _zones() -> dict[str, str]:
    """Return the names of all zones, by their lower case."""
    return {name.casefold(): name for name in sorted(available_timezones())}
