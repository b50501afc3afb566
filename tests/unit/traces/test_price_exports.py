"""Price lists in the forms in which clouds export them, and what they say about a machine."""

import pytest

from ksched.errors import InputError
from ksched.traces.edit import TraceEdits, edit_trace
from ksched.traces.price_table import price_table
from tests.unit.traces.job_tables import GIB, column, imported, noted


@pytest.fixture
def read(tmp_path):
    def edit(*lines, **node):
        (tmp_path / "prices.csv").write_text("\n".join(lines), encoding="cp1252")
        trace = imported({"submit": [0], "cpu": 1}, {"instance_type": ["own"], "cpu": 2, **node})
        return edit_trace(trace, TraceEdits(prices=tmp_path / "prices.csv"))

    return edit


def new_type(trace):
    (row,) = price_table(trace).types["new"].values()
    devices = {entry["name"]: entry["qty"] for entry in row["extended"] or ()}
    return row | devices | {"arch": dict(row["labels"]).get("kubernetes.io/arch")}


@pytest.mark.parametrize(
    ("header", "cells", "facts"),
    [
        ("Instance Memory", "2.0 GiB", {"memory_b": 2 * GIB, "gpu_count": None, "local_disk_b": None}),
        ("Arch", "64-bit", {"arch": None}),
        ("kubernetes.io/arch", "['i386' 'x86_64']", {"arch": "amd64"}),
        ("Instance Storage", "EBS only", {"local_disk_b": 0, "disk_b": None}),
        ("Instance Storage", "600 GiB    (2 * 300 GiB NVMe SSD)", {"local_disk_b": 600 * GIB}),
        ("Instance Storage", "optional", {"local_disk_b": None}),
        ("disk", '"2 x 1,900 NVMe SSD"', {"local_disk_b": 3800e9, "disk_b": None}),
        ("disk", "20Gi", {"local_disk_b": None, "disk_b": 20 * GIB}),
        ("GPUs", "", {"gpu_count": 0}),
        ("GPUs", "4X V100", {"gpu_count": 4, "gpu_resource": None}),
        ("nvidia.com/gpu,AMD.COM/GPU", "0,2", {"gpu_count": 2, "gpu_resource": "amd.com/gpu", "extended": None}),
        ("GPUs,GPU model", "6,AWS Inferentia2", {"gpu_count": 0, "aws.amazon.com/neuron": 6}),
        ("habana.ai/gaudi,example.com/card", "0,3", {"habana.ai/gaudi": 0, "example.com/card": 3}),
        ("Max IPs,Max ENIs", "30,3", {"max_pods": 29}),
        ("Max IPs,Max ENIs", "N/A,3", {"max_pods": None}),
        ("Max IPs,Max ENIs,pods", "30,3,110", {"max_pods": 110}),
        ("capacity_type,supply", "reserved,0", {"supply": 0}),
        ("capacity_type,count", "reserved,3", {"supply": 3}),
        ("capacity_type,count", "spot,3", {"supply": None}),
    ],
)
def test_what_a_row_says_about_its_machine(read, header, cells, facts):
    lines = [
        f"name,price,vCPUs,{header}",
        "own,1,," + "," * header.count(","),
        f"new,1,2 vCPUs  for a 4h burst,{cells}",
    ]
    machine = new_type(read(*lines, **{"example.com/card": 1}))
    assert {name: machine[name] for name in facts} == facts
    assert machine["cpu_milli"] == 2000


@pytest.mark.parametrize(("recorded", "expected"), [(58, 29), (110, None)])
def test_addresses_give_no_pod_limit_if_the_nodes_exceed_it(read, recorded, expected):
    trace = read("name,price,Max IPs,Max ENIs", "own,1,60,4", "new,1,30,3", max_pods=recorded)
    assert new_type(trace)["max_pods"] == expected


@pytest.mark.parametrize(
    "row",
    ["x,,1.2.3,,,", "x,,1,many,,", "x,,1,,0.5,", "x,sopt,1,,,", "x,,1,,,a=b:c", ",,1,,,", "own,spot,-1,,,"],
)
def test_a_faulty_row_that_no_node_needs_is_left_out(read, row):
    trace = read("name,capacity_type,price,cpu,gpu,taints", "own,,1,2,0,", row)
    assert column(trace.table("prices"), "name") == ["own"]
    assert noted(trace, "prices.csv:3")


def test_doubtful_prices_of_other_types_are_named(read):
    trace = read("name,price", "own,1", "twice,1", "twice,2", "free,0")
    assert column(trace.table("prices"), "name") == ["own", "free"]
    assert noted(trace, "disagree")
    assert noted(trace, "free for nothing")


def test_azures_retail_prices(read):
    trace = read(
        "armSkuName,retailPrice,type,meterName,productName",
        "own,1,Consumption,X2,Virtual Machines X Series",
        "own,2,Consumption,X2 Spot,X Series Linux",
        "own,3,Consumption,X2 Low Priority,Virtual Machines X Series",
        "own,4,Consumption,X2,Virtual Machines X Series Windows",
        "own,5,Reservation,X2,Virtual Machines X Series",
        "own,6,Consumption,X2,Cloud Services\N{NO-BREAK SPACE}X Series",
    )
    assert {key: row["price"] for (key, _), row in price_table(trace).types["own"].items()} == {
        "on-demand": 1,
        "spot": 2,
    }


REGIONS = ("name,Region,OS,Price", "own,east,Linux,1", "own,east2,Linux,2", "own,east2,Windows,3")


@pytest.mark.parametrize("zone", ["east2a", "east2-a", "east2-1"])
def test_the_nodes_select_the_region(read, zone):
    assert column(read(*REGIONS, zone=zone).nodes, "price") == [2]


def test_the_region_is_not_guessed(read):
    with pytest.raises(InputError, match="one region"):
        read(*REGIONS)
