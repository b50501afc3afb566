"""Escape any text for LaTeX, without packages and for every engine."""

from __future__ import annotations

import re
import unicodedata

UNICODE_MACRO = r"""% Print a character if XeLaTeX or LuaLaTeX has a font for it, and otherwise its code point.
\providecommand{\kschedchar}[2]{\ifnum0\ifdefined\Umathcode\iffontchar\font"#1 1\fi
  \ifdefined\setCJKmainfont1\fi\ifdefined\ltjsetparameter1\fi\fi>0 #2\else{\tiny[#1]}\allowbreak\fi}"""

_GREEK = (
    "alpha beta gamma delta varepsilon zeta eta theta iota kappa lambda mu nu xi mathit{o} pi rho varsigma sigma tau "
    "upsilon varphi chi psi omega"
)
_SYMBOLS = "times pm leq geq neq approx infty to leftarrow cdot surd"
_LETTERS = "ss ae AE oe OE o O l L i"
_MARKS = r"$-$ -- --- ` ' `` '' $^2$ $^3$ $^\circ$ $^\dagger$ $^\ddagger$"
_COMMANDS = {
    **{character: f"\\{character}" for character in "&%$#_{}"},
    **{character: f"${character}$" for character in "<>|"},
    **{chr(ord("α") + offset): f"$\\{name}$" for offset, name in enumerate(_GREEK.split())},
    **{capital: f"$\\{unicodedata.name(capital).split()[-1].title()}$" for capital in "ΓΔΘΞΠΣΥΦΨΩ"},
    **dict(zip("ΑΒΕΖΗΙΚΜΝΟΡΤΧ", "ABEZHIKMNOPTX", strict=True)),
    **{symbol: f"$\\{name}$" for symbol, name in zip("×±≤≥≠≈∞→←·√", _SYMBOLS.split(), strict=True)},
    **{letter: f"{{\\{name}}}" for letter, name in zip("ßæÆœŒøØłŁı", _LETTERS.split(), strict=True)},
    **dict(zip("−–—‘’“”²³°†‡", _MARKS.split(), strict=True)),
    "Λ": r"$\Lambda$",
    "\N{MICRO SIGN}": r"$\mu$",
    "…": r"\dots{}",
    "\\": r"\textbackslash{}",
    "~": r"\textasciitilde{}",
    "^": r"\textasciicircum{}",
    '"': r"\texttt{\char34}",
    "`": r"\textasciigrave{}",
    "\N{NO-BREAK SPACE}": "~",
}
_ACCENTS = dict(
    zip("\u0300\u0301\u0302\u0303\u0304\u0306\u0307\u0308\u030a\u030b\u030c\u0323\u0327", "`'^~=u.\"rHvdc", strict=True)
)
"""The combining characters that LaTeX's default font encoding can draw."""


def escape(text: str) -> str:
    """Convert text to LaTeX. If the result contains ``\\kschedchar``, the document needs :data:`UNICODE_MACRO`."""
    parts = re.split("(?<=-)(?=-)", unicodedata.normalize("NFC", text))  # two hyphens would form a dash
    return "{}".join("".join(map(_character, part)) for part in parts)


def _character(character: str) -> str:
    if character in _COMMANDS:
        return _COMMANDS[character]
    if character.isspace() or not character.isprintable():
        return " "
    if character.isascii():
        return character
    base, *marks = list(unicodedata.normalize("NFD", character))
    if len(marks) == 1 and marks[0] in _ACCENTS and base.isascii():
        dotless = base == "i" and marks[0] not in "\u0323\u0327"
        return "\\" + _ACCENTS[marks[0]] + (r"{\i}" if dotless else f"{{{base}}}")
    if marks == ["\u0301"] and base in "αεηιουωΑΕΗΙΟΥΩ":
        return f"$\\acute{{{_COMMANDS[base].strip('$')}}}$"
    return f"\\kschedchar{{{ord(character):04X}}}{{{character}}}"
