from __future__ import annotations

import pytest

from ksched.errors import InputError
from ksched.play.file import read_play
from ksched.units import MINUTE

POD = "apiVersion: v1\nkind: Pod\nmetadata: {name: %s}\nspec: {containers: [{name: c, image: i}]}\n"


def read(tmp_path, text):
    path = tmp_path / "some.yaml"
    path.write_text(text)
    return read_play(path)


def test_plain_manifests_get_three_nodes_and_ten_minutes(tmp_path):
    play = read(tmp_path, POD % "web")
    assert [obj.name for obj in play.steps[0].apply] == ["n0", "n1", "n2"]
    assert play.span_ns == 10 * MINUTE
    assert [obj.name for obj in play.steps[1].apply] == ["web"]


def test_manifests_may_bring_their_own_nodes(tmp_path):
    node = "kind: Node\napiVersion: v1\nmetadata: {name: mine}\n"
    assert read(tmp_path, node).steps[0].apply == ()


def test_nodes_are_named_with_what_is_special_about_them(tmp_path):
    text = "nodes: {a: , b: {cpu: 8, labels: {disk: ssd}, taints: [gpu:NoSchedule]}}\n"
    a, b = read(tmp_path, text).steps[0].apply
    assert str(a.status.allocatable["cpu"].source) == "4"
    assert str(b.status.allocatable["cpu"].source) == "8"
    assert b.metadata.labels["disk"] == "ssd"
    assert b.spec.taints[0].key == "gpu"


def test_documents_without_a_kind_say_when_the_next_manifests_are_applied(tmp_path):
    steps = [POD % "first", "at: 2m\ndelete: [Pod first]\nnodes: {late: }\n", POD % "second"]
    _, first, second = read(tmp_path, "---\n".join(steps)).steps
    assert (first.at_ns, [obj.name for obj in first.apply]) == (0, ["first"])
    assert (second.at_ns, [obj.name for obj in second.apply]) == (2 * MINUTE, ["late", "second"])
    assert [(cls.KIND, key) for cls, key in second.delete] == [("Pod", "default/first")]
    assert second.title() == "delete Pod first, late joins, apply Pod second"


def test_each_combination_of_the_axes_is_a_cell_named_by_what_differs(tmp_path):
    play = read(tmp_path, "axes: {policy: {one: {}, two: {}}}\ncluster: {}\n")
    assert [play.title(cell) for cell in play.cells] == ["policy one", "policy two"]


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("etcd: {members: 3}\n", "some.yaml:1: etcd: this is an option of the cluster"),
        ("node: 3\n", "some.yaml:1: unknown key 'node'"),
        ("for: 0s\n", "some.yaml:1: for: "),
        ("nodes: {a: {cpu: many}}\n", "some.yaml:1: nodes.a.cpu: "),
        (f"for: 1m\n---\n{POD % 'a'}---\nat: 2m\n", "a step comes after the end"),
        (f"{POD % 'a'}---\nat: 3m\n---\nat: 2m\n", "some.yaml:8: at: steps must be in chronological order"),
        (f"{POD % 'a'}---\nat: 1m\ndelete: [pod a]\n", "write for example 'Pod a'"),
        (f"{POD % 'a'}---\nat: 1m\ndelete: [Pod]\n", "names no object"),
        ("axes: {trace: [quickstart]}\n", "axes.trace"),
        (POD.replace("kind: Pod", "kind: Pot") % "a", "did you mean Pod?"),
        ("axes: {weight: [1, 2]}\n", "never used"),
    ],
)
def test_a_mistake_is_named_with_its_place(tmp_path, text, message):
    with pytest.raises(InputError) as caught:
        read(tmp_path, text)
    assert message in str(caught.value)
