from __future__ import annotations

import pytest

from ksched.objects import ManifestWarning
from ksched.play.file import read_play
from ksched.play.picture import draw
from ksched.play.player import play
from ksched.units import MINUTE, SECOND
from tests.unit.messages import Mentions

FILE = """
nodes: 2
for: 2m
traffic: {%scalls: [{caller: client, called: web, rate: 0.5}, {called: web, rate: 0.1, begin: 30s, end: 1m}]}
faults: {schedule: [{at: 1m, node_crash: {node: n0}}]}
---
apiVersion: v1
kind: Service
metadata: {name: web}
spec: {type: NodePort, selector: {app: web}, ports: [{port: 80}]}
---
apiVersion: v1
kind: Pod
metadata: {name: web-0, labels: {app: web}}
spec: {nodeName: n0, containers: [{name: c, image: i}]}
---
apiVersion: v1
kind: Pod
metadata: {name: web-1, labels: {app: web}}
spec: {nodeName: n1, containers: [{name: c, image: i}]}
---
apiVersion: v1
kind: Pod
metadata: {name: client}
spec: {nodeName: n1, containers: [{name: c, image: i}]}
"""


def played(tmp_path, retries=""):
    path = tmp_path / "service.yaml"
    path.write_text(FILE % retries)
    read = read_play(path)
    return play(read, read.cells[0])


@pytest.fixture(scope="module")
def record(tmp_path_factory):
    return played(tmp_path_factory.mktemp("requests"))


def test_pods_behind_a_service_share_its_requests_until_one_is_dead(record):
    of_client = [request for request in record.requests if request.name.startswith("client ")]
    assert [request.at_ns for request in of_client[:3]] == [2 * SECOND, 4 * SECOND, 6 * SECOND]
    assert {request.pod for request in of_client if request.at_ns < MINUTE} == {"default/web-0", "default/web-1"}
    assert {request.pod for request in of_client if request.at_ns > MINUTE} == {None, "default/web-1"}


def test_clients_outside_call_from_the_first_to_the_last_request(record):
    assert [r.at_ns // SECOND for r in record.requests if r.name.startswith("clients ")] == [30, 40, 50, 60]


@pytest.mark.slow
def test_a_caller_may_try_again(tmp_path, record):
    def lost(one):
        return sum(request.pod is None for request in one.requests)

    assert lost(played(tmp_path, "retries: 3, ")) < lost(record)


def test_requests_are_counted_and_drawn(record):
    svg = draw([record])
    for said, requests in record.calls().items():
        assert f">{said}</text>" in svg
        assert f"{len(requests)} requests" in said
    assert svg.count('class="lost"') == sum(request.pod is None for request in record.requests)


@pytest.mark.slow
def test_names_that_nobody_has_are_warned_of(tmp_path):
    path = tmp_path / "names.yaml"
    path.write_text(
        "for: 2m\ntraffic: {calls: [{caller: nobody, called: web, rate: 1}]}\n"
        "faults: {schedule: [{at: 1m, node_crash: {node: n9}}]}\n"
    )
    read = read_play(path)
    with pytest.warns(ManifestWarning) as warned:
        play(read, read.cells[0])
    assert [str(one.message) for one in warned] == [
        Mentions("names.yaml", "faults", "1m", "n9"),
        Mentions("names.yaml", "traffic", "web", "nobody"),
    ]
