"""From the bytes of a file to its text, in the encodings editors, Windows and spreadsheets save."""

from __future__ import annotations

import io
import json
import unicodedata
from collections.abc import Iterator
from functools import partial
from pathlib import Path
from typing import Final

from ksched.errors import InputError

BYTE_ORDER_MARK: Final = "\ufeff"


def read_text(path: Path, what: str) -> str:
    """Read a file in UTF-8, UTF-16 or UTF-32, with line ends as ``\\n``.

    InputError when it cannot be read or is no text; ``what`` says in the message what it should have been ("manifest").
    """
    try:
        data = path.read_bytes()
    except (OSError, ValueError) as error:
        reason = getattr(error, "strerror", None) or str(error)
        raise InputError(f"cannot read the {what}: {reason}", where=str(path)) from None
    return decoded(data, what, str(path))


def text_blocks(path: Path, size: int) -> Iterator[str]:
    """Yield a file's text in blocks of ``size`` characters; raise UnicodeDecodeError if undecodable."""
    with path.open("rb") as file:
        encoding = json.detect_encoding(file.read(4))
    with path.open(encoding=encoding) as text:
        yield from iter(partial(text.read, size), "")


def decoded(data: bytes, what: str, where: str) -> str:
    """Decode ``data``; raise InputError as :func:`read_text` does."""
    # A byte order mark names the encoding; without one the zero bytes of UTF-16 and UTF-32 do.
    encoding = json.detect_encoding(data)
    try:
        text = io.TextIOWrapper(io.BytesIO(data), encoding=encoding).read()
    except UnicodeDecodeError as error:
        name = encoding.removesuffix("-sig").upper()
        if name != "UTF-8":
            raise InputError(f"the {what} is not valid {name} text (byte {error.start})", where=where) from None
        line = data.count(b"\n", 0, error.start) + 1
        raise InputError(
            f"the {what} is not UTF-8 text (byte {error.start})", where=f"{where}:{line}", hint="save it as UTF-8"
        ) from None
    # Files joined by `cat` or `type` keep the marks of their parts.
    return text.replace(f"\n{BYTE_ORDER_MARK}", "\n") if BYTE_ORDER_MARK in text else text


def odd_space(text: str) -> str | None:
    """Describe the first character that only looks like a space: "a no-break space (U+00A0)"."""
    for character in text:
        if character == "\t":
            return "a tab"
        if character not in " \n\r" and unicodedata.category(character) in ("Zs", "Cf"):
            name = unicodedata.name(character, "invisible character").lower()
            return f"a {name} (U+{ord(character):04X})"
    return None
