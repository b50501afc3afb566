"""Prices from a price table, and by the names of instance types and pools."""

import pytest

import ksched
from ksched.cli.prices import parse_prices
from ksched.errors import InputError
from ksched.traces import write_trace
from ksched.traces.edit import TraceEdits, edit_trace
from ksched.traces.price_table import capacity_type_of, price_table
from ksched.traces.prometheus.names import Names
from tests.unit.messages import Mentions, pattern
from tests.unit.traces.job_tables import GIB, column, imported, noted

NODES = {
    "instance_type": ["m5", "m5", "m5", "Standard_D4s_v5"],
    "lifecycle": ["ON_DEMAND", "Spot", "spot", None],
    "zone": ["a", "a", "b", "a"],
    "pool": ["apps", "cheap", "cheap", "apps"],
    "cpu": [2, 2, 2, 4],
    "count": 2,
}
PLAIN = "name,price\nm5,1\nStandard_D4s_v5,4\n"


@pytest.fixture(scope="module")
def trace():
    return imported({"submit": list(range(0, 4000, 100)), "cpu": 1}, NODES)


@pytest.fixture
def priced(trace, tmp_path):
    def edit(text, **edits):
        (tmp_path / "prices.csv").write_text(text)
        return edit_trace(trace, TraceEdits(prices=tmp_path / "prices.csv", **edits))

    return edit


def test_the_most_specific_row_wins_in_any_order(priced):
    rows = ["m5,,,9", "m5,,a,1", "m5,spot,,2", "m5,spot,b,3", "standard_d4s_v5,,,4", "spare,reserved,,5", "m5,,,9"]
    for ordered in (rows, rows[::-1]):
        trace = priced("\n".join(["instance_type,capacity_type,zone,price", *ordered]))
        assert column(trace.nodes, "price") == [1, 2, 3, 4]
        assert set(price_table(trace).types) == {"m5", "Standard_D4s_v5", "spare"}
        assert not trace.manifest.applied.warnings


@pytest.mark.parametrize(
    "text",
    [
        "Name,API Name,Storage,On Demand,Spot\nM5 Large,m5,1 x 75 SSD,$1 hourly,$0.5\nD,Standard_D4s_v5,,4,unavailable",
        "type,price,spot_price\nm5,1,0.5\nStandard_D4s_v5,4,",
        "armSkuName,spot,retailPrice\nm5,0,1\nm5,1,0.5\nStandard_D4s_v5,0,4\nnew,1,unavailable",
        "name,spot,price\nm5,false,1\nm5,true,0.5\nStandard_D4s_v5,false,4",
        "name,eks.amazonaws.com/capacityType,price\nm5,ON_DEMAND,1\nm5,SPOT,0.5\nStandard_D4s_v5,,4",
    ],
)
def test_other_layouts(priced, text):
    trace = priced(text)
    assert column(trace.nodes, "price") == [1, 0.5, 0.5, 4]
    assert noted(trace, "skipped") == text.endswith(("unavailable", ","))


def test_a_row_keeps_its_resources_and_labels(priced):
    header = "name,price,vCPUs,memory_gib,pods,nvidia.com/gpu,Architecture,example.com/generation"
    table = price_table(priced(f"{header}\nm5,1,2,8,29,1,x86_64,5\nStandard_D4s_v5,4,,,,,,"))
    row = table.row_for("m5", "spot", "a")
    sizes = [row[name] for name in ("cpu_milli", "memory_b", "max_pods", "gpu_count", "extended")]
    assert sizes == [2000, 8 * GIB, 29, 1, None]
    assert dict(row["labels"]) == {
        "node.kubernetes.io/instance-type": "m5",
        "kubernetes.io/arch": "amd64",
        "example.com/generation": "5",
    }
    assert table.row_for("Standard_D4s_v5", "", "")["cpu_milli"] == 0


def test_a_spot_node_at_the_general_price_is_reported(priced):
    assert list(priced(PLAIN).manifest.applied.warnings) == [Mentions("spot", "m5")]


@pytest.mark.parametrize(
    ("text", "facts"),
    [
        (PLAIN + "M5,2", ("prices.csv:4", "another price", "prices.csv:2")),
        (PLAIN + "m5,-2", ("prices.csv:4", "zero or more")),
        ("name,cpu,price\nc5,x,1\nm5,two,1", ("prices.csv:3", "two", "a node needs")),
        ("name,price\nc5,-1", ("no row", "prices.csv:2")),
        ("name,On Demand\nm5,1\nStandard_D4s_v5,4", ("m5", "spot, b")),
        ("name,capacity_type,price\nm5,sopt,1", ("prices.csv:2", "capacity type")),
        ("name,cpu\nm5,2", ("no column", "price")),
        ("cpu,price\n2,2", ("no column", "instance_type")),
        ("name,price\n", ("no rows",)),
    ],
)
def test_a_mistake_is_named(priced, text, facts):
    with pytest.raises(InputError, match=pattern(*facts)) as raised:
        priced(text)
    assert "--column" not in str(raised.value)


@pytest.mark.parametrize("edits", [{"from": "500", "to": "900"}, {"cell": (1, 2)}, {"draw": 1}, {"nodes": "16"}])
def test_the_table_survives_edits_and_storage(priced, tmp_path, edits):
    write_trace(priced(PLAIN + "spare,5", **edits), tmp_path / "trace")
    stored = ksched.load_trace(tmp_path / "trace")
    assert column(stored.table("prices"), "price") == [1, 4, 5]
    assert stored.content_hash != priced(PLAIN + "spare,6", **edits).content_hash


@pytest.mark.parametrize(
    ("exported", "spot", "other"),
    [
        ("eks_amazonaws_com_capacity_type", "SPOT", "ON_DEMAND"),
        ("kubernetes_azure_com_scalesetpriority", "spot", "regular"),
        ("cloud_google_com_gke_spot", "true", "false"),
        ("cloud_google_com_gke_provisioning", "preemptible", "standard"),
    ],
)
def test_the_spot_labels_of_the_clouds(exported, spot, other):
    assert [capacity_type_of(Names([]).labels([(exported, value)])) for value in (spot, other)] == ["spot", "on-demand"]


@pytest.mark.parametrize(
    ("prices", "expected", "warning"),
    [
        ({"apps": "$3/h", "cheap": "730/month"}, [3, 1, 1, 3], ()),
        ({"apps": 3, "m5": 2, "cheap": 1}, [3, 1, 1, 3], ("apps=3 before m5=2", "cheap=1 before m5=2")),
        ({"standard_d4s_v5": 3, "m5": 2}, [2, 2, 2, 3], ("spot", "m5")),
        ({"apps": 3, "cheap": 1, "c5": 7, "r5": 8}, [3, 1, 1, 3], ("c5", "r5")),
    ],
)
def test_prices_by_name(trace, prices, expected, warning):
    edited = edit_trace(trace, TraceEdits(prices=prices))
    assert column(edited.nodes, "price") == pytest.approx(expected)
    assert list(edited.manifest.applied.warnings) == ([Mentions(*warning)] if warning else [])


@pytest.mark.parametrize("neighbour", ["m5", "c5"])
@pytest.mark.parametrize(("label", "expected"), [("pool", 0), ("karpenter.sh/nodepool", 2), ("team", 2)])
def test_a_price_follows_from_the_node_alone_in_names_and_files(tmp_path, label, neighbour, expected):
    nodes = {"instance_type": [neighbour, "m5"], "labels": f"{label}=own", "cpu": 2}
    trace = imported({"submit": [0], "cpu": 1}, nodes)
    (tmp_path / "prices.csv").write_text("name,price\nm5,2\nc5,3\nown,0")
    for prices in ({"m5": 2, "c5": 3, "own": 0}, tmp_path / "prices.csv"):
        assert column(edit_trace(trace, TraceEdits(prices=prices)).nodes, "price")[1] == expected


def test_a_missing_price_names_the_type(trace):
    with pytest.raises(InputError, match="Standard_D4s_v5"):
        edit_trace(trace, TraceEdits(prices={"m5": 1}))


def test_the_option_takes_currencies_and_periods():
    assert parse_prices(["a=$0.38,b=0.5/h", "c=730/month"]) == pytest.approx({"a": 0.38, "b": 0.5, "c": 1})


@pytest.mark.parametrize("texts", [["absent.csv"], [__file__, "a=1"], ["a=-1"], ["a=0,38"], ["a=1", "a=2"]])
def test_an_invalid_option_is_refused(texts):
    with pytest.raises(InputError, match="--price"):
        parse_prices(texts)
