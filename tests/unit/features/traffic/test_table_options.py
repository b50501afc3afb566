"""A table gives the same options as a list."""

import pandas as pd
import pytest

import ksched
from ksched.errors import InputError
from ksched.features.traffic.options import Call, TrafficOptions
from ksched.tables.network import Site


def located(folder, key, text):
    (folder / "t.csv").write_text(text)
    return TrafficOptions(**{key: "t.csv"}).located(folder)


def test_a_table_has_all_keys_of_a_call(tmp_path):
    header = "caller,called,rate,source_zone,protocol,begin,end,payload_kib\n"
    assert located(tmp_path, "calls", header + ",web,1,eu,http,,,2\nweb,dns,2,eu,udp,10,2m,\n").calls == (
        Call(called="web", rate=1, zone="eu", request=2048),
        Call(caller="web", called="dns", rate=2, caller_zone="eu", protocol="UDP", begin="10s", end="120s"),
    )
    with pytest.raises(InputError, match=r"t.csv:2.*ends before"):
        located(tmp_path, "calls", header + "web,dns,2,,,10,5,\n")


@pytest.mark.parametrize(
    "text", [",a,b\na,0,3\nb,0,0\n", "from,to,time,avg\na,b,1700000000,3\n", "from,to,delay_ms\na,b,3\n"]
)
def test_one_direction_holds_for_both(tmp_path, text):
    trips = located(tmp_path, "round_trips", text).distances.among([Site("", "a"), Site("", "b")])
    assert trips[0, 1] == trips[1, 0] == 3_000_000


@pytest.mark.slow
@pytest.mark.parametrize("header", ["name", "service"])
def test_a_table_without_times_carries_one_minute_of_calls(header):
    pods = pd.DataFrame({header: ["web", "api", "db"], "cpu": [1, 1, 2], "node_selector": ["at=a", "at=a", "at=b"]})
    nodes = pd.DataFrame({"cpu": 2, "at": ["a", "b"]})
    calls = pd.DataFrame({"caller": ["web", "api"], "called": ["api", "db"], "rate": [30, 10]})
    result = ksched.evaluate({"default": {}, "fcfs": "fcfs"}, pods, nodes=nodes, traffic={"calls": calls}, jobs=1)
    assert result.table("traffic").groupby("policy")["requests"].sum().tolist() == pytest.approx([40 * 60] * 2)
