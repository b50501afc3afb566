"""Show the code spans of messages and docstrings in HTML. Messages are written for a terminal, with backticks."""

from __future__ import annotations

import re

from markupsafe import Markup, escape

_CODE = re.compile(r"(?<![\w`])(?::[a-z]+:(?=`))?(?P<marks>``?)(?P<code>[^`\n]+)(?P=marks)(?![\w`])")
"""Text in one or two backticks, after a Sphinx role if there is one. A backtick within a word is not a mark."""


def with_code(value: object) -> object:
    """Escape a text, and turn its code spans into ``code`` elements. HTML and other values stay as they are."""
    if not isinstance(value, str) or isinstance(value, Markup):
        return value
    return Markup(_CODE.sub(r"<code>\g<code></code>", str(escape(value))))


def plain(text: str) -> Markup:
    """Escape a text, and drop the marks of its code spans: an attribute or a title cannot hold elements."""
    return escape(_CODE.sub(r"\g<code>", text))
