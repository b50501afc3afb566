"""Words of the commands that ksched prints for the user to paste."""

from __future__ import annotations

import os
import re
import shlex
import sys

_PLAIN = re.compile(r"[\w@%+=:,./-]+")
_SPECIAL_IN_DOUBLE_QUOTES = re.compile(r'["$`\\!]')


def quoted(word: object) -> str:
    """Quote a path or value, if necessary, so that the user's shell passes it on as one argument."""
    text = str(word)
    if isinstance(word, os.PathLike) and text.startswith("-"):  # it would be taken for an option
        text = os.path.join(os.curdir, text)
    if _PLAIN.fullmatch(text.replace(os.sep, "/")):
        return text
    if sys.platform != "win32" and _SPECIAL_IN_DOUBLE_QUOTES.search(text):
        return shlex.quote(text)
    # Double quotes work in every shell, so a stored message can be pasted on Windows too.
    return '"' + text.replace('"', '""') + '"'
