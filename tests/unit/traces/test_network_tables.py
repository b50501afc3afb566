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
        (read_calls, "time,caller,called,rate\n0,a,b,1\n60,a,b,2\n", "t.csv:3.*at another time"),
        (read_calls, "who,called,rate\na,b,1\n", "caller is missing"),
        (read_calls, "caller,called,rate\na,b,1\na,c,\n", "t.csv:3.*not a rate"),
        (read_calls, "caller,called,rate,zone\na,b,1,eu\n", "t.csv:2.*only clients"),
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
