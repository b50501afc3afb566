"""Files of signals in a real scheduler: their places, their changes and their end."""

import time

import pytest

from ksched.errors import InputError
from ksched.live import signals
from ksched.live.inputs import SignalOptions, Sources, providing
from ksched.live.signals import SignalFiles
from ksched.testing import make_node, make_pod
from tests.unit.live.harness import in_loop, live, until
from tests.unit.live.test_inputs import start

pytestmark = pytest.mark.slow
ZONE = "topology.kubernetes.io/zone"
NODES = [make_node("a", labels={ZONE: "north"}), make_node("b", labels={ZONE: "south"})]
GOOD = "time,zone,carbon\n2030-01-01 00:00,north,100\n2030-01-01 00:00,south,250\n"
PROFILES = """
profiles:
- schedulerName: default-scheduler
  plugins: {score: {enabled: [{name: CleanestNode}], disabled: [{name: "*"}]}}
- schedulerName: plain
"""


def first_values(files):
    return {key: series.values[0] for key, series in files.signals["carbon"].series.items()}


def poll(files, nodes=NODES):
    return files.update(nodes, has_changed=files.has_changed())


@pytest.fixture
def path(tmp_path):
    (tmp_path / "grid.csv").write_text(GOOD)
    return tmp_path / "grid.csv"


@pytest.mark.parametrize(
    ("text", "reason"),
    [
        (None, "grid.csv"),
        ("", "grid.csv"),
        (GOOD[:-2], "ends in the middle of a line"),
        (GOOD.replace("2030-01-01 00:00,south,250\n", ""), "no longer has values for south"),
        (GOOD.replace("250", "-25"), "negative"),
        (GOOD.replace("2030-01-01 00:00", "0"), "not dates"),
    ],
)
def test_a_broken_file_keeps_the_last_good_values(path, text, reason):
    lines = []
    files = SignalFiles([path], lines.append)
    assert poll(files)
    lines.clear()
    path.unlink()
    if text is not None:
        path.write_text(text)
    for _ in range(3):
        poll(files)
    assert first_values(files) == {"north": 100, "south": 250}
    (line,) = lines
    assert line.startswith("keeping the last good signals") and reason in line

    path.write_text(GOOD.replace("250", "7"))
    assert not poll(files)  # it may still be growing
    assert poll(files)
    assert first_values(files) == {"north": 100, "south": 7}
    assert not poll(files)


def test_a_broken_file_is_refused_at_the_start(path):
    path.write_text("time,carbon\n0,100\n")
    with pytest.raises(InputError, match="not dates"):
        SignalFiles([path], print)


def test_a_speed_is_1_before_its_first_row_and_needs_no_row_for_each_node(path):
    path.write_text("time,node,speed\n2030-01-01 00:00,a,0\n")
    lines = []
    files = SignalFiles([path], lines.append)
    poll(files)
    assert files.signals["speed"].series["a"].values.tolist() == [1, 0]
    assert not any("NaN" in line for line in lines)


def test_new_nodes_get_their_place_or_the_highest_value(path):
    path.write_text(GOOD + "2030-01-01 00:00,west,30\n")
    lines = []
    files = SignalFiles([path], lines.append)
    poll(files)
    assert poll(files, [*NODES, make_node("c", labels={ZONE: "west"}), make_node("d")])
    assert first_values(files) == {"north": 100, "south": 250, "west": 30, "": 250}
    assert "no values for d" in lines[-1] and "the highest value" in lines[-1]


@in_loop
async def test_pods_wait_while_a_signal_has_run_out(path, monkeypatch):
    monkeypatch.setattr(signals, "POLL_S", 0.02)
    now = int(time.time())
    path.write_text(f"time,north,south\n{now - 7200},1,2\n{now - 5400},1,2\n")
    profiles = path.with_name("profiles.yaml")
    profiles.write_text(PROFILES)
    lines = []
    with providing(Sources(signals=SignalOptions([path])), lines.append) as attach:
        async with live(0) as here:
            for node in NODES:
                await here.create(node)
            await here.create(make_pod("reader"))
            await here.create(make_pod("other", schedulerName="plain"))
            await start(here, str(profiles), attach)
            await here.says("other ->")
            reason, message = await here.reason("reader")
            assert reason == "SchedulerError" and '"carbon" covers' in message

            change = int(time.time()) + 4
            path.write_text(f"time,north,south\n{now - 3600},200,100\n{change},100,200\n")
            await here.says("reader -> b")
            await until(lambda: time.time() > change, "the values change")
            await here.create(make_pod("later"))
            await here.says("later -> a")
    assert sum("ran out" in line for line in lines) == 1
