"""Long lists, as kubectl and ``ksched snapshot`` write them, an object at a time: memory does not grow with the file.

In these each object begins a line of its own. What stands around the objects is read last, as one text in which they
are empty lines.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator
from functools import lru_cache
from itertools import chain
from pathlib import Path
from typing import Final

from ksched.common.documents import json_text
from ksched.common.documents.document import BYTE_ORDER_MARK, Document, load_documents, read_text, text_blocks
from ksched.common.files import opened
from ksched.errors import InputError

LONG: Final = 4_000_000
"""Bytes from which on a list is read in pieces."""
_BLOCK: Final = 1 << 22

_HEAD_LENGTH: Final = 2000
_YAML_ITEMS: Final = re.compile(r"^items:\n(- apiVersion: )", re.MULTILINE)
_JSON_ITEMS: Final = re.compile(r'"items": *\[\n( *\{\s*"apiVersion": *")')
_AROUND_YAML: Final = re.compile(r"^[^\s-]", re.MULTILINE)


def each_document(source: Path | str, what: str, file: str | None, *, without: frozenset[str]) -> Iterator[Document]:
    """Yield the documents of a file or text, as by ``read_documents`` and ``load_documents``.

    Each object of a long list is one. Of such a list ``without`` leaves out lists and maps in YAML, too.
    """
    if isinstance(source, str):
        if len(source) < LONG:
            yield from load_documents(source, file, without=without)
            return
        blocks: Iterator[str] = (source[at : at + _BLOCK] for at in range(0, len(source), _BLOCK))
    else:
        if not _is_long(source):
            yield from load_documents(read_text(source, what), file or str(source), without=without)
            return
        blocks = text_blocks(source, _BLOCK)
    try:
        yield from _in_pieces(blocks, file, without)
    except UnicodeDecodeError:
        read_text(Path(source), what)  # says where
        raise


def _is_long(path: Path) -> bool:
    """Return whether this is a regular file of at least :data:`LONG` bytes, once it is decompressed."""
    if not path.is_file():
        return False
    with opened(path) as file:
        return len(file.read(LONG)) == LONG


def _in_pieces(blocks: Iterator[str], file: str | None, without: frozenset[str]) -> Iterator[Document]:
    head = next(blocks)
    in_json = _JSON_ITEMS.search(head, 0, _HEAD_LENGTH)
    items = in_json or _YAML_ITEMS.search(head, 0, _HEAD_LENGTH)
    if items is None:
        yield from load_documents(head + "".join(blocks), file, without=without)
        return
    around: list[str] = []
    line = 0
    for piece in _cut(chain([head], blocks), items[1]):
        rest = piece
        if piece.startswith(items[1]):
            try:
                document, end = (_json_object if in_json else _yaml_object)(piece, file, without)
            except (InputError, ValueError):
                load_documents("\n" * line + piece, file)  # fails on the right line
                raise
            document.begin_at(line)
            yield document
            document.forget()
            lines = piece.count("\n", 0, end)
            rest = piece[end:]
            around.append("\n" * lines)
            line += lines
        around.append("\n" if rest == ",\n" else rest)
        line += rest.count("\n")
    # Files joined by `cat` or `type` keep the marks of their parts.
    rest = "".join(around).replace(f"\n{BYTE_ORDER_MARK}", "\n")
    for document in load_documents(rest, file, without=without):
        if not isinstance(document.data, dict) or document.data.get("kind") != "List" or document.data.get("items"):
            yield document


def _cut(blocks: Iterable[str], begin: str) -> Iterator[str]:
    """Split the text of ``blocks`` before each line with the given prefix."""
    rest = ""
    for block in blocks:
        first, *others = (rest + block).split(f"\n{begin}")
        pieces = [first, *(begin + other for other in others)]
        rest = pieces.pop()
        yield from (f"{piece}\n" for piece in pieces)
    yield rest


def _json_object(piece: str, file: str | None, without: frozenset[str]) -> tuple[Document, int]:
    """Parse the leading object of ``piece`` and return it with its end offset."""
    data, places, end = next(json_text.load(piece, without))
    return Document(data, file, piece, places), end


def _yaml_object(piece: str, file: str | None, without: frozenset[str]) -> tuple[Document, int]:
    around = _AROUND_YAML.search(piece)
    end = around.start() if around else len(piece)
    (document,) = load_documents(_shortened(piece[:end], without), file)
    return document, end


def _shortened(text: str, without: frozenset[str]) -> str:
    """Blank the YAML lines under the keys ``without``."""
    if not without:
        return text
    parts: list[str] = []
    done = 0
    for key in _keys(without).finditer(text):
        if key.start() >= done:
            body = _body(len(key[1])).match(text, key.end())
            assert body is not None
            parts += text[done : key.end()], "\n" * text.count("\n", *body.span())
            done = body.end()
    return "".join((*parts, text[done:]))


@lru_cache
def _keys(names: frozenset[str]) -> re.Pattern[str]:
    return re.compile(rf"^((?: |-(?= ))*)(?:{'|'.join(sorted(names))}):\n", re.MULTILINE)


@lru_cache
def _body(indentation: int) -> re.Pattern[str]:
    """Match the lines below a key at this column: deeper ones, items of a list, and empty ones between them."""
    return re.compile(rf"(?:\n*{' ' * indentation}(?: |- |-\n).*\n)*")
