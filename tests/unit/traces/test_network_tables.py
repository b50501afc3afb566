"""Tables of calls and of round trips, as people write them."""

import pytest

from ksched.errors import InputError
from ksched.traces.network_tables import read_calls, read_round_trips


def written(folder, text):
    (folder / "t.csv").write_text(text, encoding="utf-8")
    return folder / "t.csv"


@pytest.mark.parametrize(
    "text",
    [
        "caller,called,rate,answer\ns/web,s/db,2.5,2Ki\ns/web,s/idle,0,\n",
        "time,namespace,caller,called,rate,answer\n12:00,s,web,s/db,2.5,2Ki\n",
        "From;To;RPS;Response (KiB)\ns/web;s/db;2,5;2\n",
        "source_workload,source_namespace,destination_workload,destination_namespace,rpm,bytes\nweb,s,db,s,150,2048\n",
    ],
)
def test_calls(tmp_path, text):
    assert read_calls(written(tmp_path, text)) == [{"caller": "s/web", "called": "s/db", "rate": 2.5, "answer": 2048}]


@pytest.mark.parametrize(
    "text",
    [
        "from,to,rtt\neu-1,us-1,80\n",
        "src_region,dst_region,latency_s\neu-1,us-1,0.08\n",
        "zone_a,zone_b,rtt\neu-1,us-1,80\n",
        "src_node,dst_node,rtt\neu-1,us-1,80\n",
        "from,to,rtt\neu-1,us-1,80\nTotal,,80\n",
        "from,to,ping\neu-1,us-1,80000us\n",
        ",eu-1,us-1\neu-1,,80\nus-1,,\n",
        ";us-1;eu-1\neu-1;80,0;\n",
        "from,eu-1,us-1\neu-1,-,80 ms\n",
        "Pings of May,,\nsite,eu-1,us-1\neu-1,,80\n",
        "from,to,rtt (µs)\neu-1,us-1,80000\n",
    ],
)
def test_round_trips(tmp_path, text):
    assert read_round_trips(written(tmp_path, text)) == {("eu-1", "us-1"): 80_000_000}


@pytest.mark.parametrize(
    ("read", "text", "message"),
    [
        (read_calls, '{"data": [{"traceID": "1", "spans": []}]}', "without a list of calls"),
        (read_calls, '{"data": [', "not valid JSON"),
        (read_calls, "caller,called,bytes\na,b,\n", "t.csv:2.*not a number of bytes"),
        (read_calls, "who,called,rate\na,b,1\n", "caller is missing"),
        (read_calls, "caller,called,rate\na,b,1\na,c,\n", "t.csv:3.*not a rate"),
        (read_round_trips, "from,to,rtt\na,b,1\na,b,2\n", "t.csv:3.*another round trip"),
        (read_round_trips, "from,to,rtt\na,b,-1\n", "t.csv:2.*negative"),
        (read_round_trips, "from,to,km\na,b,1\n", "neither"),
    ],
)
def test_mistakes(tmp_path, read, text, message):
    with pytest.raises(InputError, match=message):
        read(written(tmp_path, text))


@pytest.mark.parametrize("text", ["from,to,rtt\nNA,EU,80\n", "region,NA,EU\nNA,NA,80\n"])
def test_north_america_is_no_missing_value(tmp_path, text):
    assert read_round_trips(written(tmp_path, text)) == {("NA", "EU"): 80_000_000}


def test_calls_from_outside_need_no_column_of_callers(tmp_path):
    (call,) = read_calls(written(tmp_path, "called,rate\nweb,5\n"))
    assert (call["called"], call["rate"], call.get("caller")) == ("web", 5, None)
    with pytest.raises(InputError, match="caller is missing"):
        read_calls(written(tmp_path, "who,called,rate\nshop,web,5\n"))


def test_a_square_with_decimal_commas_and_a_named_corner(tmp_path):
    trips = read_round_trips(written(tmp_path, "zone;a;b\na;0,5;1,5\nb;2,5;0,5\n"))
    assert (trips["a", "b"], trips["b", "a"]) == (1_500_000, 2_500_000)


SERIES = '{"metric": {"source_workload": "a", "destination_workload": "b"}, "values": [[0, "5"], [9, "15"]]}'


@pytest.mark.parametrize(
    ("text", "size"),
    [
        ("step,time_s,source,destination,rate\n0,0,a,b,20\n1,10,a,b,0\n", None),
        ("Time,src,dst,code,Value #A\n1,a,b,200,8\n1,a,b,500,4\n2,a,b,200,8\n", None),
        ("window_start,src,dst,rps,bytes\n0,a,b,15,100\n60,a,b,5,500\n", 200),
        ("reporter,src,dst,rate\nsource,a,b,10\ndestination,a,b,9\n", None),
        ("parent,child,callCount\na,b,600\n", None),
        ("src,dst,requests,bytes\na,b,600,6000\n", 10),
        ("src,dst,count,begin,end\na,b,100,5,15\n", None),
        ("time_s,src,dst,calls\n0,a,b,150\n10,a,b,50\n", None),
        ("time,src,dst,calls\n2026-01-01 00:00:00,a,b,75\n2026-01-01 00:00:05,a,b,25\n", None),
        ("src,dst,rate,bytes_per_second\na,b,10,500\n", 50),
        ("src,dst,rate,Mbps\na,b,10,8\n", 100_000),
        ("src,dst,throughput (KiB/s)\na,b,10\n", 1024),
        ("src,dst,bytes\na,b,614400\n", 1024),
        ("src,dst,tx_kib,rx_kib\na,b,100,500\n", 1024),
        (",a,b\na,0,10\nb,,0\n", None),
        ('{"data": [{"parent": "a", "child": "b", "callCount": 600}]}', None),
        ('{"data": [{"parent": "a", "child": "b", "callCount": 600, "source": "jaeger"}]}', None),
        ('{"data": {"resultType": "matrix", "result": [' + SERIES + "]}}", None),
    ],
)
def test_exports_give_ten_requests_a_second(tmp_path, text, size):
    records = []
    (call,) = read_calls(written(tmp_path, text), notify=records.append)
    assert (call["caller"], call["called"], call["rate"], call.get("answer")) == ("a", "b", pytest.approx(10), size)
    assert {record.kind for record in records} == {"call-reading"}


@pytest.mark.parametrize(
    ("text", "kind", "rates"),
    [
        ("phase,src,dst,rate\n0,a,b,1\n1,a,b,2\n", "repeated-calls", [1, 2]),
        ("time,src,dst,rate\n0,a,b,1\n1,a,b,3\n1,a,c,5\n", "missing-call-samples", [2, 5]),
        ("time,src,dst,value\n0,a,b,1\n1,a,b,2\n2,a,b,3\n", "cumulative-calls", [2]),
        ("src,dst,rate,bytes/s\na,b,1,1\na,c,0,9\n", "bytes-without-requests", [1]),
        ("src,dst,lambda,size_kib\na,b,7,60\n", "bytes-alone", [1]),
    ],
)
def test_an_ambiguous_table_gets_a_warning(tmp_path, text, kind, rates):
    records = []
    assert [call["rate"] for call in read_calls(written(tmp_path, text), notify=records.append)] == rates
    assert {record.kind for record in records} == {"call-reading", kind}
