"""Units with a factor, such as ``5min`` for slots of five minutes, or ``1/2400`` for a plain number."""

from __future__ import annotations

import math
import re
from collections.abc import Collection

from ksched.errors import InputError, nearest
from ksched.traces.table_reader.vocabulary import SHARES, UNITS, USED, Meaning

_NUMBER = r"(?:\d+\.?\d*|\.\d+)(?:e[-+]?\d+)?"
_UNIT = re.compile(rf"(?:(?P<times>{_NUMBER})(?:\s*/\s*(?P<over>{_NUMBER}))?)?[\s*]*(?P<word>.*)", re.DOTALL)
_SLOTS = re.compile(r"[(\[](\d+(?:\.\d+)?)[ _-]?([a-z]+)[ _]slots?[)\]]")
"""Without the word, ``time (15 min)`` may as well have minutes in steps of 15."""
_LONGEST_SYMBOL = 2
_COUNTED = re.compile(r"(?<![a-z\d.])x?(\d+(?:\.\d+)?)[ -]?([a-z]+)")


def split_factor(unit: str | None) -> tuple[float, str]:
    """Split ``5min`` into 5 and "min". A unit without a factor has the factor 1."""
    found = _UNIT.fullmatch((unit or "").strip().casefold())
    assert found is not None  # every part is optional
    divisor = float(found["over"] or 1)
    if not divisor:
        return math.inf, found["word"]
    return float(found["times"] or 1) / divisor, found["word"]


def base_unit(unit: str | None) -> str:
    """Return a unit without its factor."""
    return split_factor(unit)[1]


def unit_size(kind: str, unit: str | None, default: float = math.nan) -> float:
    """Return a unit in millicores, bytes, GPUs, seconds, watts or prices per hour; ``default`` if the kind lacks it."""
    factor, word = split_factor(unit)
    if word not in UNITS[kind]:
        return default
    if kind == "price":  # its unit is the period that divides it
        return UNITS[kind][word] / factor
    return UNITS[kind][word] * factor


def slots_in_header(header: str) -> str | None:
    """Return the unit of a header such as ``time (5 min slots)``; None if it counts no slots."""
    found = _SLOTS.search(header.casefold())
    if found is None or found[2] not in UNITS["duration"] or not float(found[1]):
        return None
    return found[1] + found[2]


def factor_in_header(header: str, kind: str) -> str | None:
    """Return the unit with a factor that a header such as ``time (5 min)`` may mean; None if it leaves no doubt."""
    if slots_in_header(header):
        return None
    for number, word in _COUNTED.findall(header.casefold()):
        if word in UNITS.get(kind, ()) and float(number) not in (0, 1):
            return f"{number}{word}"
    return None


def checked_unit(meaning: Meaning, text: str) -> str:
    """Return the unit of an option in lower case, without spaces.

    Raises:
        InputError: The meaning has no such unit, or the factor is not above 0.
    """
    factor, word = split_factor(text)
    unit = re.sub(r"[\s*]", "", text.casefold().strip().removesuffix(word)) + word
    words = _words(meaning)
    if word in words and unit and 0 < factor < math.inf and (word != "excel" or factor == 1):
        return unit
    raise InputError(f"{text!r} is not a unit of {meaning.name!r}", hint=_correction(unit, word, words))


def _words(meaning: Meaning) -> list[str]:
    """List the units of a meaning. That of a plain number is empty, so that it has only a factor."""
    if meaning.kind == "number":
        return [""]
    words = list(UNITS.get(meaning.kind, ()))
    if meaning.name in USED:
        words += [share for share in SHARES if share != "%core" or meaning.kind == "cpu"]
    return words


def _correction(unit: str, word: str, words: Collection[str]) -> str:
    if not words:
        return "it has none"
    if "" in words:
        return "give a factor above 0, such as 0.001 or 1/2400"
    # A suggestion must keep the size, so it keeps the factor, and takes no prefix for a slip: MW is not W.
    if word not in words and len(word) > _LONGEST_SYMBOL and (guess := nearest(word, words)):
        return f"did you mean {unit.removesuffix(word)}{guess}?"
    return f"known: {', '.join(words)}; a factor above 0 may precede one"
