"""Text for streams whose encoding lacks characters, such as the code page that Windows uses for redirected output."""

from __future__ import annotations

import codecs
import io
import sys
import unicodedata

PLAIN = {
    "\N{MINUS SIGN}": "-",
    "\N{EN DASH}": "-",
    "\N{EM DASH}": "-",
    "\N{MULTIPLICATION SIGN}": "x",
    "\N{DAGGER}": "#",
    "\N{MIDDLE DOT}": "*",
    "\N{BULLET}": "*",
    "\N{RIGHTWARDS ARROW}": "->",
    "\N{LESS-THAN OR EQUAL TO}": "<=",
    "\N{GREATER-THAN OR EQUAL TO}": ">=",
    "\N{LEFT SINGLE QUOTATION MARK}": "'",
    "\N{RIGHT SINGLE QUOTATION MARK}": "'",
    "\N{LEFT DOUBLE QUOTATION MARK}": '"',
    "\N{RIGHT DOUBLE QUOTATION MARK}": '"',
}
"""ASCII replacements for characters that the encoding lacks."""
_NOT_IN_CP1252 = {ord(character): text for character, text in PLAIN.items() if not character.encode("cp1252", "ignore")}
_HANDLER = "ksched.plain"


def make_output_safe() -> None:
    """Let stdout and stderr write :func:`plain` text for characters that their encoding lacks, instead of raising."""
    for stream in (sys.stdout, sys.stderr):
        if isinstance(stream, io.TextIOWrapper):
            stream.reconfigure(errors=_HANDLER)


def printable(text: str) -> str:
    """Return the text of an object so that ``print`` can write it, whatever the encoding of stdout.

    Minus signs and arrows are always replaced, since the text may go to a file in Windows' default encoding instead.
    """
    encoding = getattr(sys.stdout, "encoding", None) or "utf-8"
    return text.translate(_NOT_IN_CP1252).encode(encoding, _HANDLER).decode(encoding)


def plain(text: str) -> str:
    """Convert text to ASCII: an equivalent where there is one, else the character's code as ``\\u4e2d``."""
    return "".join(map(_plain_character, text))


def _plain_character(character: str) -> str:
    if character in PLAIN:
        return PLAIN[character]
    letters = unicodedata.normalize("NFKD", character).encode("ascii", "ignore").decode()
    return letters or character.encode("ascii", "backslashreplace").decode()


def _replace(error: UnicodeError) -> tuple[str, int]:
    if not isinstance(error, UnicodeEncodeError):
        raise error
    return plain(error.object[error.start : error.end]), error.end


codecs.register_error(_HANDLER, _replace)
