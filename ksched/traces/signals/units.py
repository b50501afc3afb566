"""Parse the unit in the header of a carbon intensity or a price. A unit is understood whole, or not at all."""

from __future__ import annotations

import re
import unicodedata
from collections.abc import Iterable, Sequence
from itertools import pairwise, takewhile
from typing import NamedTuple

GRAMS_PER_POUND = 453.59237

_KWH = {"wh": 1e-3, "kwh": 1.0, "mwh": 1e3, "gwh": 1e6, "mj": 1 / 3.6, "gj": 1e3 / 3.6, "tj": 1e6 / 3.6}
_GRAMS = {
    **dict.fromkeys(["g", "gs", "gr", "gm", "gram", "grams", "gramm", "gramme", "grammes"], 1.0),
    **dict.fromkeys(["kg", "kgs", "kilogram", "kilograms", "kilogramm", "kilogramme", "kilogrammes"], 1e3),
    **dict.fromkeys(["t", "mt", "ton", "tons", "tonne", "tonnes", "tonnen"], 1e6),
    **dict.fromkeys(["lb", "lbs", "pound", "pounds"], GRAMS_PER_POUND),
    "shortton": 2000 * GRAMS_PER_POUND,
    "longton": 2240 * GRAMS_PER_POUND,
}
_GAS = {"co2", "e", "eq", "äq", "equiv", "equivalent", "equivalents", "of", "ghg", "dioxide", "emitted"}
"""The words that may stand between a mass and its divisor."""

_CODES = (
    "aed ars aud bam bgn brl cad chf clp cny cop czk dkk egp eur gbp hkd hrk huf idr ils inr isk jpy krw kzt mkd mxn "
    "myr nok nzd php pkr pln ron rsd rub sar sek sgd thb try twd uah usd vnd zar"
)
_DOLLARS = "usd aud cad nzd sgd hkd twd mxn ars clp cop brl"
_DOLLAR_SIGNS = {"us": "usd", "au": "aud", "a": "aud", "ca": "cad", "c": "cad", "nz": "nzd", "r": "brl", "s": "sgd"}
_CURRENCIES = {
    **{code: code for code in _CODES.split()},
    **dict.fromkeys(["€", "euro", "euros"], "eur"),
    **dict.fromkeys(["$", "dollar", "dollars"], _DOLLARS),
    **dict.fromkeys(["£", "pound", "pounds"], "gbp"),
    **dict.fromkeys(["kr", "kroner", "kronor"], "dkk nok sek isk"),
    **dict.fromkeys(["₹", "rs", "rupees"], "inr pkr"),
    **dict.fromkeys(["yuan", "rmb", "元"], "cny"),
    "¥": "jpy cny",
    "yen": "jpy",
    "円": "jpy",
    "r": "zar",
    "zł": "pln",
    "kč": "czk",
    "tl": "try",
    "fr": "chf",
    "currency": _CODES,
}
_HUNDREDTHS = {
    **dict.fromkeys(["c", "ct", "cts", "cent", "cents", "¢", "snt"], f"eur chf zar {_DOLLARS}"),
    **dict.fromkeys(["eurocent", "eurocents", "eurct", "ceur"], "eur"),
    **dict.fromkeys(["p", "pence"], "gbp"),
    **dict.fromkeys(["øre", "öre", "ore"], "dkk nok sek"),
    **dict.fromkeys(["rp", "rappen"], "chf"),
}
_MONEY = _CURRENCIES | _HUNDREDTHS
"""The currencies that each word may stand for."""
_ALSO_PLACES = {"c", "ct", "r", "p", "fr", "rs", "kr", "tl", "mt", "gr", "gm", "gs", "t", "rp", "ore"}
"""These are units only directly before a divisor, or alone in brackets."""
_ASSUMPTIONS = {
    "ton": "'ton' read as 1,000 kg; write 't' or 'short ton'",
    "tons": "'tons' read as 1,000 kg; write 't' or 'short tons'",
    "rp": "'Rp' read as Rappen, 0.01 CHF; write 'Rappen' or 'IDR'",
}

_REWRITES = (
    (r"(kilo|mega|giga)watt[ _-]?hours?", lambda match: f"{match[1][0]}wh"),
    (r"(mega|giga)joules?", lambda match: f"{match[1][0]}j"),
    (r"(?<![a-z])([kmg])w[ ·.*-]h(?![a-z])", r"\1wh"),
    (r"[ ·.*]?([kmg]wh|[mgt]j) ?\^?[-−]1\b", r"/\1"),
    (r"(per)?([km]wh)", r" \1 \2 "),
    (r"co2(eq|e(?![a-z]))?", " co2 "),
    (r"(?<![a-z])(short|us)[ _-]tons?", "shortton"),
    (r"(?<![a-z])(long|imperial)[ _-]tons?", "longton"),
    (r"(?<![a-z])metric[ _-]tons?", "t"),
    (r"(?<![a-z])(us|au|ca|nz|[acrs])\$", lambda match: f" {_DOLLAR_SIGNS[match[1]]} "),
)
_PER_POWER = re.compile(r"((?:/|(?<![a-z])per)[ _]?[km]w)(?=[)\]]|\s*$)", re.IGNORECASE)
"""A unit that goes on, as ``$/MW-day`` does, is that of a price of capacity."""
_TOKEN = re.compile(r"\d[\d.,]*|[^\W\d_]+\d*|[/()\[\]€$£¥₹¢*×^]")
_BRACKETS = frozenset("()[]")
_PER = ("/", "per", "pro", "par")
_SCALE = re.compile(r"x?10+|1([.,]000)+|0[.,]\d+|000|[x*×^k]|kilo|mega|milli|(tenth|hundred|thousand|[mb]illion)s?")
_SUBJECT = re.compile(
    r"prices?|preis|prix|tariff?|lmp|rrp|cost|rate|intensity|emissions?|carbon|factor|value|net|gross|vat|tax(es)?"
)
"""The words before a divisor that has no numerator, as in ``price/kWh``."""


class Unit(NamedTuple):
    """What a header states of a rate.

    Attributes:
        amount: The grams in its unit of mass, or the currency units in its unit of money. None if it states neither.
        kwh: The kilowatt-hours in its unit of energy. None if it states none.
        currencies: The ISO codes of the currencies that it may mean; empty if it states none.
        assumption: How an ambiguous word was read, and how to avoid that word.
        is_understood: False if a part of the unit is unknown, so that none of it may be used.
    """

    amount: float | None = None
    kwh: float | None = None
    currencies: frozenset[str] = frozenset()
    assumption: str = ""
    is_understood: bool = True


def split_camel_case(header: str) -> str:
    """Write a header in lower case, with a space where a word such as ``Price`` or ``EUR`` began."""
    text = unicodedata.normalize("NFKC", header)
    return re.sub(r"(?<=[a-z]{2})(?=[A-Z][a-z]{2}|[A-Z]{3})|(?<=\d)(?=UTC)", " ", text).casefold()


def currencies_of(text: str) -> frozenset[str]:
    """Return the ISO codes that a cell such as ``EUR`` or ``$`` may mean. An unknown word is its own code."""
    return frozenset(_MONEY.get(text.casefold(), text).upper().split())


def mass_per_energy(header: str) -> Unit:
    """Parse a header's unit as that of a carbon intensity."""
    return _parse(header, _GRAMS)


def money_per_energy(header: str) -> Unit:
    """Parse a header's unit as that of a price."""
    return _parse(header, _MONEY)


def money_per_power(header: str) -> Unit | None:
    """Parse a price in ``$/MW`` as one in ``$/MWh``, which is commonly meant; None if the header has no such unit."""
    text, found = _PER_POWER.subn(r"\1h", header)
    if not found:
        return None
    unit = money_per_energy(text)
    energy = "kWh" if unit.kwh == 1 else "MWh"
    return unit._replace(assumption=f"a price per {energy[:-1]} is read as one per {energy}; write {energy} if it is")


def _parse(header: str, known: Iterable[str]) -> Unit:
    text = split_camel_case(header)
    for pattern, replacement in _REWRITES:
        text = re.sub(pattern, replacement, text)
    tokens = [token for token in _TOKEN.findall(text) if token not in _GAS]
    known = frozenset(known)
    is_mass = "kg" in known

    rates = {_rate(tokens, at, known, is_mass) for at, token in enumerate(tokens) if token in _KWH}
    if len(rates) == 1:
        return rates.pop()
    unit = _numerator(_loose_words(tokens, known), is_mass)
    has_other_divisor = any(word in known and after in _PER for word, after in pairwise(tokens))
    is_divided = has_other_divisor and unit.amount is not None
    return unit._replace(is_understood=unit.is_understood and not rates and not is_divided)


def _rate(tokens: Sequence[str], at: int, known: frozenset[str], is_mass: bool) -> Unit:
    """Parse the rate whose unit of energy is the token ``at``."""
    kwh = _KWH[tokens[at]]
    before = list(reversed(tokens[:at]))
    has_divisor = bool(before) and before[0] in _PER
    if has_divisor:
        before = before[1:]
    words = list(takewhile(known.__contains__, before))
    neighbour = before[len(words)] if len(before) > len(words) else "("
    following = tokens[at + 1] if at + 1 < len(tokens) else ")"

    is_understood = not _SCALE.fullmatch(neighbour) and not _SCALE.fullmatch(following)
    if following == "/" or (neighbour in _PER and not words):  # a second divisor, or one such as "per 5 kWh"
        is_understood = False
    if words:
        # Of "ct EUR/kWh" and "cent EUR/MWh", both words count. Of "CT $/MWh", the first is a place.
        may_be_place = kwh != 1 and not _ALSO_PLACES.isdisjoint(words[1:2])
        words = words[: 1 if is_mass or may_be_place else 2]
    else:
        words = _loose_words(tokens, known)
        has_numerator = neighbour not in _BRACKETS and not _SUBJECT.fullmatch(neighbour)
        is_in_brackets = next((token for token in before if token in _BRACKETS), ")") in "(["
        if has_numerator and (tokens[at - 1] == "/" or is_in_brackets or neighbour[0].isdigit()):
            is_understood = False
    unit = _numerator(words, is_mass)
    return unit._replace(kwh=kwh, is_understood=unit.is_understood and is_understood)


def _loose_words(tokens: Sequence[str], known: frozenset[str]) -> list[str]:
    """Find the units that stand apart from their divisor, as in ``price per kWh (cents)``."""
    padded = ["", *tokens, ""]
    words = []
    for before, word, after in zip(padded, tokens, padded[2:], strict=False):
        is_clear = word not in _ALSO_PLACES or (before in _BRACKETS and after in (*_BRACKETS, *_PER))
        if word in known and is_clear:
            words.append(word)
    return words


def _numerator(words: Sequence[str], is_mass: bool) -> Unit:
    if not words:
        return Unit()
    assumption = next((_ASSUMPTIONS[word] for word in words if word in _ASSUMPTIONS), "")
    if is_mass:
        grams = {_GRAMS[word] for word in words}
        return Unit(max(grams), assumption=assumption, is_understood=len(grams) == 1)
    amount = 0.01 if any(word in _HUNDREDTHS for word in words) else 1.0
    # The word next to the divisor decides, unless the others narrow it down.
    currencies = frozenset.intersection(*map(currencies_of, words)) or currencies_of(words[0])
    return Unit(amount, currencies=currencies, assumption=assumption)
