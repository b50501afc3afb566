"""The documents of a file: its text in any common encoding, its plain data, and where each value stands."""

from __future__ import annotations

import io
import json
import re
import unicodedata
from collections.abc import Iterator, Sequence
from functools import partial, reduce
from operator import getitem
from pathlib import Path
from typing import Any, Final

import yaml

from ksched.common import limits
from ksched.common.documents import json_text, yaml_dialect
from ksched.common.documents.json_text import JsonPlaces
from ksched.common.documents.yaml_dialect import Verbatim, YamlPlaces
from ksched.common.files import GZIP, is_zipped, opened, unzipped
from ksched.errors import InputError

KeyPath = tuple[str | int, ...]
"""The path of a value in a document: map keys and list positions from the top."""

BYTE_ORDER_MARK: Final = "\ufeff"
_JSON_FILES: Final = (".json", ".jsonl", ".ndjson")
_KEY: Final = re.compile(r"[A-Za-z_$][A-Za-z0-9_${}-]*", re.ASCII)


def dotted(path: Sequence[str | int]) -> str:
    """Format a path as ``spec.containers[0].name``, with keys that have special characters in brackets."""
    text = ""
    for step in path:
        if isinstance(step, str) and _KEY.fullmatch(step):
            text += f".{step}" if text else step
        else:
            text += f"[{step}]"
    return text


def member(data: Any, step: str | int) -> bool:
    """Return whether ``data`` is a map with this key or a list with this position."""
    return step in data if isinstance(data, dict) else isinstance(data, list) and step in range(len(data))


class Document:
    """One document: its plain ``data`` (dict, list, str, int, float, bool, None), the ``file`` and its whole ``text``.

    Data that come from no text have no lines: then ``file`` alone says where they are.
    """

    def __init__(
        self, data: Any, file: str | None = None, text: str = "", places: YamlPlaces | JsonPlaces | None = None
    ) -> None:
        self.data = data
        self.file = file
        self.text = text
        self._places = places
        self._begin = 0

    def begin_at(self, line: int) -> None:
        """Set the zero-based line of the file on which the text begins."""
        self._begin = line

    def forget(self) -> None:
        """Release the data and text, and keep the line for messages about later documents."""
        self.file, self.text = _place(self.file, self._begin), ""
        self.data = self._places = None

    def place(self, path: Sequence[str | int] = ()) -> str | None:
        """Return ``file:line`` of the value at ``path`` or of its nearest parent, ``line N`` when there is no file."""
        return self.file if self._places is None else _place(self.file, self._begin + self._places.line(path))

    def name(self, path: Sequence[str | int]) -> str:
        """Return the dotted path that names a value in messages."""
        return dotted(path)

    def where(self, path: Sequence[str | int] = ()) -> str:
        """Format a location as ``file:line: dotted.path``."""
        return ": ".join(part for part in (self.place(path), self.name(path)) if part)

    def has(self, path: Sequence[str | int]) -> bool:
        """Return whether there is a value at ``path``."""
        value = self.data
        for step in path:
            if not member(value, step):
                return False
            value = value[step]
        return True

    def written(self, path: Sequence[str | int]) -> str | None:
        """Return the source text of the scalar at ``path``, or None if unknown."""
        return None if self._places is None else self._places.written(path)

    def as_typed(self, data: Any, path: KeyPath = ()) -> Any:
        """Prepare an edited copy of the value at ``path`` for writing, so that unchanged scalars keep their text.

        The text matters where a string is expected: ``yes`` would otherwise become ``true``, and ``1.10`` ``1.1``.
        """
        if not self.has(path):
            return data
        if isinstance(data, dict):
            return {key: self.as_typed(value, (*path, key)) for key, value in data.items()}
        if isinstance(data, list):
            return [self.as_typed(item, (*path, index)) for index, item in enumerate(data)]
        original = reduce(getitem, path, self.data)
        is_unchanged = type(data) is type(original) and (data is original or data == original)
        text = self.written(path) if is_unchanged and not isinstance(data, str) else None
        return data if text is None else Verbatim(text)

    def embedded(self, path: KeyPath) -> list[Document]:
        """Parse the documents in the string at ``path``; raise InputError as :func:`load_documents` does.

        A literal block has the lines of the file. Those of another string count from its start, and follow its key.
        """
        text = reduce(getitem, path, self.data)
        line = self._places.block_line(path) if isinstance(self._places, YamlPlaces) else None
        if line is None:
            return load_documents(text, f"{self.file}: {path[-1]}")
        return load_documents("\n" * (self._begin + line) + text, self.file)

    def part(self, data: Any, path: KeyPath, title: str) -> Document:
        """Wrap the ``data`` at ``path`` as a document, named ``title`` in messages."""
        return _Part(data, self, path, title)


class _Part(Document):
    def __init__(self, data: Any, whole: Document, at: KeyPath, title: str) -> None:
        super().__init__(data, whole.file, whole.text)
        self._whole = whole
        self._at = at
        self._title = title

    def place(self, path: Sequence[str | int] = ()) -> str | None:
        return ": ".join(part for part in (self._whole.place((*self._at, *path)), self._title) if part)

    def written(self, path: Sequence[str | int]) -> str | None:
        return self._whole.written((*self._at, *path))


def read_documents(path: Path, what: str) -> list[Document]:
    """Read a file's non-empty documents; ``what`` names the kind of file ("manifest") in errors.

    InputError when it cannot be read, is no text, or neither YAML nor JSON.
    """
    return load_documents(read_text(path, what), str(path))


def read_document(path: Path, what: str) -> Document:
    """Read a file's only document, whose data are None if it is empty. Raise as :func:`read_documents` does."""
    documents = read_documents(path, what)
    if len(documents) > 1:
        raise InputError(
            f"expected one {what}, found {len(documents)} documents",
            where=documents[1].place(),
            hint="--- starts another document; put each in its own file",
        )
    return documents[0] if documents else Document(None, str(path))


def load_documents(text: str, file: str | None = None, *, without: frozenset[str] = frozenset()) -> list[Document]:
    """Parse the non-empty YAML or JSON documents of ``text``.

    InputError naming ``file`` and the line, and showing that line, when the text is neither.
    """
    try:
        if text.lstrip()[:1] in ("{", "["):
            documents = _from_json(text, file, without)
            if documents is not None:
                return documents
        return [Document(data, file, text, places) for data, places in yaml_dialect.load(text)]
    except yaml.YAMLError as error:
        raise _malformed_yaml(error, text, file) from None
    except RecursionError:
        raise InputError(yaml_dialect.TOO_DEEP, where=file) from None


def _from_json(text: str, file: str | None, without: frozenset[str]) -> list[Document] | None:
    """Parse ``text`` as JSON; return None if it may be flow-style YAML."""
    documents = []
    try:
        for data, places, _ in json_text.load(text, without):
            documents.append(Document(data, file, text, places))
    except json_text.DuplicateKeyError as error:
        raise InputError(f"the key {error.args[0]!r} is given twice in one map", where=file) from None
    except ValueError as error:
        if not documents and not (file or "").lower().removesuffix(".gz").endswith(_JSON_FILES):
            return None
        if not isinstance(error, json.JSONDecodeError):  # a number of thousands of digits
            raise InputError(f"malformed JSON: {error}", where=file) from None
        line, column = error.lineno - 1, error.colno - 1
        raise InputError(
            f"malformed JSON: {error.msg}", where=_place(file, line), hint=_shown(text.splitlines(), line, column)
        ) from None
    return [document for document in documents if document.data is not None]


def _place(file: str | None, line: int) -> str:
    return f"{file}:{line + 1}" if file else f"line {line + 1}"


# --- syntax errors --------------------------------------------------------------------------------------------------


def _malformed_yaml(error: yaml.YAMLError, text: str, file: str | None) -> InputError:
    """Build the error for invalid YAML, with the problem, line number, excerpt and fix."""
    mark = getattr(error, "problem_mark", None) or getattr(error, "context_mark", None)
    problem = getattr(error, "problem", None) or getattr(error, "reason", None) or str(error).splitlines()[0]
    if problem == yaml_dialect.TOO_DEEP:
        return InputError(problem, where=file if mark is None else _place(file, mark.line))
    if mark is None:
        return InputError(f"malformed YAML: {problem}", where=file)
    lines = text.splitlines()
    remedy = None if isinstance(error, yaml_dialect.DialectError) else _remedy(problem, lines, mark.line)
    hints = (_shown(lines, mark.line, mark.column), remedy)
    return InputError(
        f"malformed YAML: {problem}", where=_place(file, mark.line), hint="\n  ".join(hint for hint in hints if hint)
    )


def _shown(lines: Sequence[str], line: int, column: int) -> str:
    """Format an excerpt of the line with a marker under the error."""
    if line >= len(lines):
        return "at the end of the text"
    start = max(0, column - 60)
    shown = lines[line][start : start + 100].replace("\t", " ")
    label = f"{line + 1} | "
    return f"{label}{shown}\n  {' ' * (len(label) - 2)}| {' ' * (column - start)}^"


_ENTRY: Final = re.compile(r"\s*(?:- +)*(?P<key>[^\s:#'\"\[{][^:#]*): +(?P<text>\S.*?)\s*\Z")
# Texts that YAML takes for something else: with a colon, begun by an indicator, or quoted in part.
_NEEDS_QUOTES: Final = re.compile(r"[^\[{|>].*:(\s|\Z)|[@`%*&!]|\"[^\"]*\".|'[^']*'[^']")


def _remedy(problem: str, lines: Sequence[str], line: int) -> str | None:
    """Suggest a fix for mistakes that the YAML parser explains poorly."""
    for number in range(min(line, len(lines) - 1), max(line - 2, -1), -1):  # libyaml may notice a line later
        written = lines[number]
        indentation = written[: len(written) - len(written.lstrip())]
        odd = odd_space(indentation)
        if odd:
            return f"line {number + 1} is indented with {odd}: write spaces"
        odd = odd_space(written)
        if odd:
            return f"line {number + 1} has {odd}: write a space"
    written = lines[line] if line < len(lines) else ""
    if written.startswith("```"):
        return "leave out the lines with ```: they belong to Markdown"
    if "${" in written:
        return 'a placeholder inside {...} or [...] needs quotes: "${axis}"'
    entry = _ENTRY.match(written)
    if entry and _NEEDS_QUOTES.match(entry["text"]):
        text = entry["text"]
        quoted = f'"{text}"' if '"' not in text else "'" + text.replace("'", "''") + "'"
        return f"put the text in quotes: {entry['key']}: {quoted}"
    return None


# --- text -------------------------------------------------------------------------------------------------------------


def read_text(path: Path, what: str) -> str:
    """Read a plain or gzipped file in UTF-8, UTF-16 or UTF-32, with line ends as ``\\n``.

    InputError when it cannot be read or is no text; ``what`` says in the message what it should have been ("manifest").
    """
    try:
        data = path.read_bytes()
    except (OSError, ValueError) as error:
        reason = getattr(error, "strerror", None) or str(error)
        raise InputError(f"cannot read the {what}: {reason}", where=str(path)) from None
    return decoded(data, what, str(path))


def check_expansion(path: Path) -> None:
    """Raise InputError if a gzipped file expands past the limit, before any of it is held in memory."""
    with opened(path) as file:
        if is_zipped(path):
            for _ in limits.bounded_blocks(file, str(path)):
                pass


def text_blocks(path: Path, size: int) -> Iterator[str]:
    """Yield a file's text in blocks of ``size`` characters; raise UnicodeDecodeError if undecodable."""
    check_expansion(path)
    with opened(path) as file:
        encoding = json.detect_encoding(file.read(4))
    with opened(path) as file, io.TextIOWrapper(file, encoding=encoding) as text:
        yield from iter(partial(text.read, size), "")


def decoded(data: bytes, what: str, where: str) -> str:
    """Decode ``data``, which may be gzipped; raise InputError as :func:`read_text` does."""
    if data.startswith(GZIP):
        with unzipped(io.BytesIO(data), where) as file:
            data = b"".join(limits.bounded_blocks(file, where))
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


def merge(ground: Any, over: Any) -> Any:
    """Merge ``over`` into ``ground``: mappings key by key, other values by replacement."""
    if not (isinstance(ground, dict) and isinstance(over, dict)):
        return over
    merged = dict(ground)
    for key, value in over.items():
        merged[key] = merge(ground[key], value) if key in ground else value
    return merged
