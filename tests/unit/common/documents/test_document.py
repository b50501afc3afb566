"""YAML and JSON as people save them: one meaning, and for everything wrong the line and what to write."""

from __future__ import annotations

import codecs
import json
from pathlib import Path

import pytest

from ksched.common.documents import load_documents, read_document, read_documents
from ksched.errors import InputError
from tests.unit.messages import pattern

TEXT = "station: Kraków\nplatforms:\n- 4\n"

SAVED = [
    ("UTF-8", TEXT.encode()),
    ("UTF-8 with a byte order mark", TEXT.encode("utf-8-sig")),
    ("PowerShell's UTF-16", codecs.BOM_UTF16_LE + TEXT.encode("utf-16-le")),
    ("big-endian UTF-16", codecs.BOM_UTF16_BE + TEXT.encode("utf-16-be")),
    ("UTF-16 without a mark", TEXT.encode("utf-16-le")),
    ("line ends of Windows", TEXT.replace("\n", "\r\n").encode()),
    ("a mark where two files were joined", b"# first\n" + TEXT.encode("utf-8-sig")),
]


@pytest.mark.parametrize("row", SAVED, ids=[row[0] for row in SAVED])
def test_a_file_means_the_same_however_it_is_saved(row, tmp_path: Path) -> None:
    (tmp_path / "f.yaml").write_bytes(row[1])
    assert read_document(tmp_path / "f.yaml", "list").data == {"station": "Kraków", "platforms": [4]}


def test_a_code_page_is_refused_with_the_line(tmp_path: Path) -> None:
    (tmp_path / "f.yaml").write_bytes(TEXT.replace("station", "a: b\nstation").encode("cp1250"))
    with pytest.raises(InputError, match=pattern("f.yaml:2", "the list", "not UTF-8", "save")):
        read_document(tmp_path / "f.yaml", "list")


STREAMS = [
    ("one after the other, as >> leaves them", '{"a": 1}\n{"a": 2}\n'),
    ("on one line", '{"a": 1} {"a": 2}'),
    ("indented", '{\n  "a": 1\n}\n{\n  "a": 2\n}'),
    ("with YAML's separator", '{"a": 1}\n---\n{"a": 2}\n'),
]


@pytest.mark.parametrize("row", STREAMS, ids=[row[0] for row in STREAMS])
def test_several_json_documents(row, tmp_path: Path) -> None:
    (tmp_path / "f.json").write_text(row[1])
    first, second = read_documents(tmp_path / "f.json", "list")
    assert (first.data, second.data) == ({"a": 1}, {"a": 2})
    assert second.place(("a",)) == f"{tmp_path / 'f.json'}:{row[1][: row[1].rindex('a')].count(chr(10)) + 1}"


def test_a_second_json_document_that_is_cut_names_its_line() -> None:
    with pytest.raises(InputError, match="line 3: malformed JSON"):
        load_documents('{"a": 1}\n{"a": \n')


SCALARS = {
    "on": True, "No": False, "y": True, "~": None, "010": 8, "0o17": 15, "0x1F": 31, "1_000": 1000, "1.10": 1.1,
    "1e3": 1000.0, "12:30": "12:30", "2024-05-01": "2024-05-01", "yess": "yess", "'off'": "off",
}  # fmt: skip


@pytest.mark.parametrize("typed", SCALARS)
def test_plain_scalars_are_what_kubectl_takes_them_for(typed: str) -> None:
    (document,) = load_documents(f"key: {typed}\n")
    assert document.data["key"] == SCALARS[typed]
    assert type(document.data["key"]) is type(SCALARS[typed])
    assert document.written(("key",)) == typed.strip("'")


YAML = "top:\n  list:\n  - name: a\n\n  - {name: b, more: &m {x: 1}}\n  merged:\n    <<: *m\n"
JSON = json.dumps({"top": {"list": [{"name": "a"}, {"name": "b", "more": {"x": 1}}], "merged": {"x": 1}}}, indent=1)


@pytest.mark.parametrize(
    ("text", "lines"),
    [(YAML, {("top",): 1, ("top", "list", 1, "name"): 5, ("top", "merged", "x"): 5, ("top", "nothing"): 1}),
     (JSON, {("top",): 2, ("top", "list", 1, "name"): 8, ("top", "merged", "x"): 15, ("top", "nothing"): 2})],
    ids=["YAML", "JSON"],
)  # fmt: skip
def test_a_value_or_its_nearest_parent_has_a_line(text: str, lines: dict) -> None:
    (document,) = load_documents(text)
    assert {path: document.place(path) for path in lines} == {path: f"line {line}" for path, line in lines.items()}


SLIPS = [
    ("a tab", "a:\n\tb: 1\n", "line 2 is indented with a tab: write spaces"),
    ("a tab a line above", "a:\n\t- b\n  - c\n", "line 2 is indented with a tab"),
    ("a no-break space", "a: 1\nb:\u00a02\nc: 3\n", "line 2 has a no-break space (U+00A0): write a space"),
    ("a colon in a text", "goal: Less waste: but how?\n", 'put the text in quotes: goal: "Less waste: but how?"'),
    ("a colon and quotes", 'goal: So "less": how?\n', "put the text in quotes: goal: 'So \"less\": how?'"),
    ("a text quoted in part", 'goal: "Less" is more\n', "put the text in quotes: goal: '\"Less\" is more'"),
    ("a block copied from Markdown", "```yaml\na: 1\n```\n", "leave out the lines with ```"),
    ("a text that begins with @", "goal: @home\n", 'put the text in quotes: goal: "@home"'),
]


@pytest.mark.parametrize("row", SLIPS, ids=[row[0] for row in SLIPS])
def test_a_slip_of_the_keyboard_is_named_with_what_to_write(row) -> None:
    with pytest.raises(InputError) as caught:
        load_documents(row[1], "f.yaml")
    assert row[2] in str(caught.value)


@pytest.mark.slow
def test_the_line_of_a_value_in_a_large_json_file_is_found() -> None:
    text = json.dumps([{"name": f"n{i}", "labels": {"zone": "a"}} for i in range(50_000)], indent=1)
    (document,) = load_documents(text)
    assert document.place((49_999, "labels")) == f"line {text.count(chr(10)) - 3}"
