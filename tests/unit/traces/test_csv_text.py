"""CSV files as people and programs save them: each reads as the plain one does, or the message names the cause."""

from __future__ import annotations

import gzip
from pathlib import Path

import pytest

from ksched.errors import InputError
from ksched.traces.rows import read_csv
from tests.unit.messages import pattern

PLAIN = "job,cpu_cores,model\nkühl,0.5,T4\nb,2,\n"
VALUES = {"job": ["kühl", "b"], "cpu_cores": [0.5, 2.0], "model": ["T4", None]}

ALIKE = {
    "plain": PLAIN,
    "byte-order mark": PLAIN.encode("utf-8-sig"),
    "UTF-16 from PowerShell": PLAIN.encode("utf-16"),
    "UTF-16 without a mark": PLAIN.encode("utf-16-le"),
    "UTF-16 of the other byte order": PLAIN.encode("utf-16-be"),
    "gzip": gzip.compress(PLAIN.encode()),
    "accents as characters of their own": PLAIN.replace("ü", "u\u0308"),
    "Windows line ends": PLAIN.replace("\n", "\r\n"),
    "old Mac line ends": PLAIN.replace("\n", "\r"),
    "semicolons and decimal commas": PLAIN.replace(",", ";").replace("0.5", "0,5"),
    "semicolons and decimal points": PLAIN.replace(",", ";"),
    "tabs": PLAIN.replace(",", "\t"),
    "the separator named for Excel": "sep=;\n" + PLAIN.replace(",", ";"),
    "header in other letters": PLAIN.replace("job,cpu_cores", "Job,CPU Cores"),
    "spaces in cells": PLAIN.replace(",", " , "),
    "every cell quoted, after a space": 'job, cpu_cores, model\n"kühl", "0.5", "T4"\n"b", "2", ""\n',
    "NA for an empty cell": PLAIN.replace("b,2,", "b,2,NA"),
    "null for an empty cell": PLAIN.replace("b,2,", "b,2,null"),
    "a dash for an empty cell": PLAIN.replace("b,2,", "b,2,-"),
    "a title above": "Jobs of May,,\n,,\n" + PLAIN,
    "export notes above": "# exported by hand\n# source: cluster\n" + PLAIN,
    "empty columns at the right": PLAIN.replace("\n", ",,\n"),
    "the row numbers of a data frame": ",job,cpu_cores,model\n0,kühl,0.5,T4\n1,b,2,\n",
    "empty rows": PLAIN.replace("b,2", "\n  \n,,\nb,2") + ",,\n",
}


def table(tmp_path: Path, content: str | bytes, required: tuple[str, ...] = ("job", "cpu_cores")):
    path = tmp_path / "jobs.csv"
    path.write_bytes(content if isinstance(content, bytes) else content.encode())
    return read_csv(path, required)


@pytest.mark.parametrize("content", ALIKE.values(), ids=ALIKE)
def test_every_way_to_save_a_table_gives_the_same_values(content: str | bytes, tmp_path: Path) -> None:
    read = table(tmp_path, content)
    assert read.text("job").to_pylist() == VALUES["job"]
    assert read.numbers("cpu_cores").tolist() == VALUES["cpu_cores"]
    assert read.text("model").to_pylist() == VALUES["model"]


def test_an_accent_is_one_character_however_it_was_written(tmp_path: Path) -> None:
    path = tmp_path / "users.csv"
    path.write_text("job,user\na,\u00e9quipe\nb,lab\nc,e\u0301quipe\nd,lab\n", "utf-8")
    assert read_csv(path, ["user"]).text("user").to_pylist() == ["\u00e9quipe", "lab"] * 2


def test_a_legacy_code_page_is_refused_by_line(tmp_path: Path) -> None:
    path = tmp_path / "jobs.csv"
    path.write_bytes(PLAIN.encode("cp1252"))
    with pytest.raises(InputError, match=pattern("jobs.csv:2", "UTF-8", "byte 21", "0xfc", "CSV UTF-8")):
        read_csv(path, ("job",))


def test_rows_know_their_line_below_titles_blank_lines_and_cells_of_two_lines(tmp_path: Path) -> None:
    read = table(tmp_path, 'title\n\njob,cpu_cores\n"a\nb",1\n\nc,2\n')
    assert read.lines.tolist() == [4, 7]
    assert read.left_out == {"blank line": 1}


def test_a_column_that_is_not_there_is_empty(tmp_path: Path) -> None:
    read = table(tmp_path, PLAIN)
    assert "user" not in read
    assert read.text("user").to_pylist() == [None, None]


@pytest.mark.parametrize(
    ("last", "rows"),
    [("Total,9,", 3), ("Summe:,9,", 3), (",6,", 3), ("Yhteensä,6,", 3), ("d,7,", 4), ("total-recall,7,", 4)],
)
def test_a_totals_row_is_left_out_and_counted(last: str, rows: int, tmp_path: Path) -> None:
    read = table(tmp_path, f"job,cpu_cores,model\na,1,\nb,2,\nc,3,\n{last}\n").without_totals("job", ["cpu_cores"])
    assert len(read) == len(read.text("job")) == rows
    assert read.left_out.get("totals row", 0) == 4 - rows


REFUSED = {
    "a workbook": (b"PK\x03\x04\x14\0", r"is an Excel workbook \(.xlsx\) .*\n  save the table as CSV"),
    "a Parquet file": (b"PAR1\x15\x04", "is a Parquet file, not CSV"),
    "nothing": ("", ":1: column job is missing; the header is empty"),
    "a missing column": ("job;cores\na;1\n", ":1: column cpu_cores is missing; the header is job,cores"),
    "a column twice": ("job,cpu cores,CPU_cores\na,1,2\n", ":1: column cpu cores appears twice"),
    "a short row": ("job,cpu_cores,model\na,1,\nb,2\n", ":3: 2 cells, the header has 3 columns"),
    "a long row": ("job,cpu_cores\na,1,\nb,2,5\n", ":3: 3 cells, the header has 2 columns"),
    "an open quote": ('job,cpu_cores\n"a,1\nb,2\n', ":2: a quote is opened and not closed"),
    "an open quote in the last cell": ('job,cpu_cores\na,"1\nb,2\n', ":2: a quote is opened and not closed"),
    "an open quote in a long file": ('job,cpu_cores\n"a,1\n' + "b,2\n" * 50_000, "a quote is opened and not closed"),
}


@pytest.mark.parametrize(("content", "message"), REFUSED.values(), ids=REFUSED)
def test_what_is_no_table_is_refused_with_its_cause(content: str | bytes, message: str, tmp_path: Path) -> None:
    with pytest.raises(InputError, match=message):
        table(tmp_path, content)


@pytest.mark.parametrize(
    ("separator", "cell", "message"),
    [
        (",", '"12,000"', "'12,000' may have a thousands comma"),
        (",", "4 GB", "'4 GB' is not a number"),
        (",", "inf", "'inf' is not a number"),
        (";", "12.000", "'12.000' may have a thousands point"),
        (";", "1.23,5", "'1.23,5' is not a number"),
    ],
)
def test_a_number_that_can_be_read_in_two_ways_is_refused(
    separator: str, cell: str, message: str, tmp_path: Path
) -> None:
    read = table(tmp_path, f"job{separator}cpu_cores\na{separator}{cell}\n")
    with pytest.raises(InputError, match=r"jobs\.csv:2: column cpu_cores: " + message):
        read.numbers("cpu_cores")


def test_whole_numbers_may_be_written_as_floats(tmp_path: Path) -> None:
    read = table(tmp_path, "job,cpu_cores\na,3.0\nb,1.2E+04\nc,\n")
    values, present = read.integers("cpu_cores")
    assert (values.tolist(), present.tolist()) == ([3, 12000, 0], [True, True, False])
    with pytest.raises(InputError, match=r":3: column cpu_cores: '2.5' is not a whole number"):
        table(tmp_path, "job,cpu_cores\na,1\nb,2.5\n").integers("cpu_cores")


@pytest.mark.parametrize("text", ["", "\n", "\n\n\n"])
def test_an_empty_file_has_no_rows(tmp_path, text):
    (tmp_path / "jobs.csv").write_text(text)
    with pytest.raises(InputError, match="has no rows"):
        read_csv(tmp_path / "jobs.csv", (), usual=("submit",))
