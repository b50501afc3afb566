"""Find the columns that a workbook shows as percentages.

A spreadsheet stores ``45%`` as 0.45 with a number format, which calamine does not report.
As usage, that would be cores.
"""

from __future__ import annotations

import posixpath
import re
import zipfile
from itertools import islice
from pathlib import Path
from xml.etree import ElementTree

_BUILT_IN_PERCENT = ("9", "10")
_LITERAL = re.compile(r'"[^"]*"|\\.')
_MOST_COLUMNS = 16_384
_FIRST_ELEMENTS = 200_000


def percent_columns(path: Path, sheet: str) -> set[int]:
    """Return the columns of an xlsx or ods sheet, from 0, that have a percentage; none for other files."""
    try:
        with zipfile.ZipFile(path) as book:
            if "content.xml" in book.namelist():
                return _open_document_columns(book, sheet)
            styles = _percent_styles(ElementTree.fromstring(book.read("xl/styles.xml")))
            if not styles:
                return set()
            with book.open(_sheet_file(book, sheet)) as file:
                elements = [element for _, element in islice(ElementTree.iterparse(file), _FIRST_ELEMENTS)]
    except (zipfile.BadZipFile, KeyError, ValueError, ElementTree.ParseError):
        return set()
    columns = set()
    for element in elements:
        if element.get("s") in styles and element.find("{*}v") is not None:
            columns.add(_column_number(element.get("r", "")))
        elif element.get("style") in styles:  # the default of a range of columns
            columns.update(range(int(element.get("min", 1)) - 1, min(int(element.get("max", 0)), _MOST_COLUMNS)))
    return columns


def _open_document_columns(book: zipfile.ZipFile, sheet: str) -> set[int]:
    columns: set[int] = set()
    name = None
    column = 0
    with book.open("content.xml") as file:
        for _, element in ElementTree.iterparse(file, events=["start"]):
            tag = element.tag.rpartition("}")[2]
            attributes = {key.rpartition("}")[2]: value for key, value in element.items()}
            if tag == "table":
                name = attributes.get("name")
            elif tag == "table-row":
                column = 0
            elif tag.endswith("table-cell"):
                end = min(column + int(attributes.get("number-columns-repeated", 1)), _MOST_COLUMNS)
                if name == sheet and attributes.get("value-type") == "percentage":
                    columns.update(range(column, end))
                column = end
            element.clear()
    return columns


def _percent_styles(styles: ElementTree.Element) -> set[str]:
    formats: set[str | None] = set(_BUILT_IN_PERCENT)
    for custom in styles.iterfind("{*}numFmts/{*}numFmt"):
        if "%" in _LITERAL.sub("", custom.get("formatCode", "")):
            formats.add(custom.get("numFmtId"))
    cell_styles = styles.iterfind("{*}cellXfs/{*}xf")
    return {str(number) for number, style in enumerate(cell_styles) if style.get("numFmtId") in formats}


def _sheet_file(book: zipfile.ZipFile, name: str) -> str:
    sheets = ElementTree.fromstring(book.read("xl/workbook.xml")).iterfind("{*}sheets/{*}sheet")
    links = {sheet.get("name"): value for sheet in sheets for key, value in sheet.items() if key.endswith("}id")}
    relations = ElementTree.fromstring(book.read("xl/_rels/workbook.xml.rels"))
    targets = {relation.get("Id"): relation.get("Target", "") for relation in relations}
    return posixpath.join("xl", targets[links[name]]).lstrip("/")


def _column_number(reference: str) -> int:
    number = 0
    for letter in reference.rstrip("0123456789"):
        number = number * 26 + ord(letter) - ord("A") + 1
    return number - 1
