"""The hourly prices of a node table."""

import pytest

import ksched
from ksched.errors import InputError
from ksched.traces import write_trace
from ksched.traces.edit import TraceEdits, edit_trace
from tests.unit.messages import pattern
from tests.unit.traces.job_tables import column, imported, noted

NODES = {"name": ["small", "large"], "count": [3, 2], "cpu": [4, 64], "mem_gb": [16, 256]}


def priced(columns, **options):
    return imported({"cpu": 1}, NODES | columns, **options)


@pytest.mark.parametrize(
    "name",
    ["price", "Price ($/h)", "price_per_hour", "pricePerHour", "hourly_cost", "Cost (USD/hr)", "usd_per_hour", "€/h"],
)
def test_the_usual_names_of_a_price(name):
    assert column(priced({name: [0.25, 3]}).nodes, "price") == [0.25, 3]


@pytest.mark.parametrize(
    "cells",
    [
        ["$0.25", "$3"],
        ["0,25 €", "3,00 €"],
        ["USD 0.25", "$3.00"],
        ["0.25/h", "£3 per hour"],
        ["6/day", "$2,190.00/mo"],
    ],
    ids=str,
)
def test_a_cell_may_have_a_currency_and_a_period(cells):
    assert column(priced({"price": cells}).nodes, "price") == pytest.approx([0.25, 3])


def test_monthly_prices_are_converted():
    for trace in (priced({"Monthly cost": [73, 730]}), priced({"price": [73, 730]}, node_units={"price": "month"})):
        assert column(trace.nodes, "price") == pytest.approx([0.1, 1])
        assert noted(trace, "730 hours")


@pytest.mark.parametrize(
    ("cells", "problem"),
    [
        ([1, -2], "negative"),
        (["1", "ask"], "not a price"),
        (["$1", "2 €"], "another currency"),
        ([1, float("inf")], "not a price"),
    ],
)
def test_an_invalid_price_is_refused_with_its_row(cells, problem):
    with pytest.raises(InputError, match=pattern("row 2", problem)):
        priced({"price": cells})


def test_a_missing_price_stays_unknown_and_a_free_node_is_free():
    trace = priced({"price": [0, None]})
    assert column(trace.nodes, "price") == [0, None]
    assert noted(trace, "warning", "price", "row 2")


@pytest.mark.parametrize("other", [{"price": ["spot", "reserved"]}, {"total_cost": [3, 9]}, {"price_per_cpu": [1, 1]}])
def test_other_columns_are_not_prices(other):
    assert priced(other, drop_columns="*").content_hash == priced({}, drop_columns="*").content_hash


def test_a_stored_trace_keeps_its_prices(tmp_path):
    write_trace(priced({}), tmp_path / "plain")
    write_trace(priced({"price": [1, 9]}), tmp_path / "priced")
    assert column(ksched.load_trace(tmp_path / "plain").nodes, "price") == [None, None]
    assert column(ksched.load_trace(tmp_path / "priced").nodes, "price") == [1, 9]


@pytest.mark.parametrize(
    "edits", [{"nodes": "200%"}, {"node_counts": {"large": "5"}}, {"mark_nodes": {"share": "50%", "labels": "a=b"}}]
)
def test_edits_keep_the_price_of_each_size(edits):
    nodes = edit_trace(priced({"price": [1, 9]}), TraceEdits(**edits)).nodes
    assert set(zip(column(nodes, "cpu_milli", 1000), column(nodes, "price"), strict=True)) == {(4, 1), (64, 9)}


def test_an_edit_reads_the_prices_of_another_node_table(tmp_path):
    (tmp_path / "nodes.csv").write_text("name;cpu;mem_gb;price\nn;8;32;0,384 €\n", encoding="utf-8")
    assert column(edit_trace(priced({}), TraceEdits(nodes=str(tmp_path / "nodes.csv"))).nodes, "price") == [0.384]


@pytest.mark.parametrize(
    "columns",
    [
        {"Monthly Cost": [547.5, 4380], "Unit Price": [0.25, 3]},
        {"Monthly price": [540, 4320], "Linux rate": [0.25, 3]},
        {"price": [547.5, 4380], "price per node": [0.25, 3]},
        {"cost": [0.25, 3], "total cost": [0.75, 6]},
    ],
)
def test_the_total_of_a_row_is_not_the_price_of_a_node(columns):
    trace = priced(columns)
    assert column(trace.nodes, "price") == [0.25, 3]
    assert not noted(trace, "warning", "price")


def test_doubtful_prices_get_a_warning():
    assert noted(priced({"Monthly Cost": [547.5, 4380]}), "warning", "total")
    assert noted(priced({"price": ["$280/mo", "560"]}), "warning", "hourly", "row 2")
    assert noted(priced({"Linux rate": [1, 2]}), "warning", "nodes.price=Linux rate")
