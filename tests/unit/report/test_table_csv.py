"""A table's CSV file has plain numbers, each kind in a column of its own."""

import io
import math

import pandas as pd
import pytest

from ksched.report.analysis.risks import Harm
from ksched.report.analysis.work import Work
from ksched.report.export.spreadsheet import table_csv
from ksched.report.page.sections.costs import _harm_cell
from ksched.report.page.summary_table import summary_table
from ksched.report.page.tables import Cell, Matrix
from ksched.report.page.values import MISSING, Amount, Phrase
from tests.unit.report.invented import invented


def read(table):
    return pd.read_csv(io.BytesIO(table_csv(table)), index_col=0)


def test_a_unit_is_in_the_heading_unless_the_column_has_several():
    first = [Cell(Amount(1 / 3, "s", "{:.1f}".format)), Cell(Amount(2, "s", str)), Cell(MISSING)]
    second = [Cell(Amount(math.nan, "h", str)), Cell(Amount(-3, "%", str), "chosen"), Cell(MISSING)]
    text = table_csv(Matrix("", ["a", "b", "c"], [("x", first), ("é", second)])).decode()
    assert text.replace('"', "").splitlines() == [
        "\ufeffname,a (s),b,b: unit,b: remark",
        "x,0.3333333333333333,2,s,",
        "é,,-3,%,chosen",
    ]


def test_a_detail_is_a_column_with_its_name():
    cell = Cell(Amount(7, "", str), Phrase("of {}", {"recorded": Amount(9, "", str)}))
    assert (cell.text, cell.small) == ("7", "of 9")
    assert read(Matrix("", ["jobs"], [("mine", [cell])])).to_dict("list") == {"jobs": [7], "jobs: recorded": [9]}


def test_equal_values_and_marks_leave_the_changes_numbers():
    waits = {"default": [200.0] * 2, "same": [200.0] * 2, "lazy": [50.0] * 2}
    values = {policy: {"job_wait_mean": seeds} for policy, seeds in waits.items()}
    table = summary_table(invented(values, work={"lazy": Work(0.5, 0.5)}))
    assert [cell.small for cell in table.rows[0][1]] == ["", "equal", "−75.0%‡"]
    row = read(table).loc["Mean job wait"]
    assert (row["default (s)"], row["same: change (%)"], row["lazy: change (%)"]) == (200, 0, -75)
    assert row["lazy: change: no win"] == "yes" and "same: change: no win" not in row


def test_a_harm_is_a_sentence_on_the_page_and_two_numbers_in_the_file():
    cell = _harm_cell(Harm("shop/web", "service_outage_worst", 43.21, 10.0, allowance=5.0))
    assert cell.text == "is down for 43.2 s, up from 10.0 s"
    row = read(Matrix("", ["loss"], [("shop/web", [cell])])).iloc[0]
    assert (row["loss (s)"], row["loss: baseline (s)"], row["loss: remark"]) == (43.21, 10, "above its limit")


@pytest.mark.parametrize("name", ["best-fit", "node-1", "p99", "e2", "t3", "market-1", "2 GPUs", "load 0.9, nodes 5"])
def test_an_ordinary_name_has_no_apostrophe(name):
    frame = read(Matrix("", [name], [(name, [Cell(name)])]))
    assert frame.to_dict() == {name: {name: name}}
