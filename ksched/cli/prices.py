"""The option ``--price``: the file of a price table, or prices by name."""

from __future__ import annotations

import os
import re
from collections.abc import Sequence
from typing import Annotated

import typer

from ksched.errors import InputError

Prices = Annotated[
    list[str] | None,
    typer.Option(
        metavar="FILE|NAME=PRICE",
        help="The hourly prices of the nodes, to compare costs: a price table, or the price of an instance type "
        "or pool. Repeat NAME=PRICE for each, or separate them with commas.",
    ),
]
_HINT = "give a price table, or an instance type or pool and the price of one node: general=0.38 or general=280/month"


def parse_prices(texts: Sequence[str]) -> dict[str, float] | str:
    """Return the absolute path of the price table, or the hourly prices by name."""
    if any(map(os.path.isfile, texts)):
        if len(texts) > 1:
            hint = "put all prices into one table"
            raise InputError("a price table cannot be combined with other prices", where="--price", hint=hint)
        return os.path.abspath(texts[0])
    prices: dict[str, float] = {}
    for given in texts:
        # A pool's name may have commas of its own, so only one that follows a price separates.
        for text in re.sub(r"(=[^=,]*),(?=[^=]*=)", "\\1\n", given).split("\n"):
            name, price = _named_price(text)
            if prices.setdefault(name, price) != price:
                raise InputError(f"{name} has two prices", where="--price", hint="keep one")
    return prices


def _named_price(text: str) -> tuple[str, float]:
    from ksched.traces.jobs.prices import hourly_price

    name, _, written = (part.strip() for part in text.rpartition("="))
    if not name:
        raise InputError(f"{text!r} is neither a file nor NAME=PRICE", where="--price", hint=_HINT)
    try:
        return name, hourly_price(written)
    except ValueError as error:
        raise InputError(f"{name}: {error}", where="--price", hint=_HINT) from None
