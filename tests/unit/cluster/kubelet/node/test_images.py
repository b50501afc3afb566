"""Images: pulled once a node, over shared bandwidth, in order and with a back-off, and deleted when the disk fills."""

from __future__ import annotations

from typing import Any

import numpy as np
import pytest

from ksched.cluster.kubelet.runtime.registry import Catalog, ImagesConfig
from ksched.sim import SECOND
from ksched.testing import make_node
from tests.unit.cluster.harness import History, cluster
from tests.unit.cluster.kubelet.stories import Story, manifest, state

MB = 10**6
SAME_SIZE = {"median": 100 * MB, "sigma": 0, "bases": 1}
"""Every image has a base of 20 MB, which all share, and 80 MB of its own."""


def started(nodes: int, images: dict[str, Any], pods: list[tuple[str, int, str]], **options: Any) -> dict[str, float]:
    """When each pod (name, node, image) ran (s); all are created at once."""
    made = cluster({"images": SAME_SIZE | images} | options, scheduler=None, nodes=nodes)
    running: dict[str, float] = {}
    made.kubelets.on_start_up.append(lambda pod, times: running.setdefault(pod.name, times.running_ns / SECOND))
    for name, node, image in pods:
        pod = manifest(f"{{containers: [{{name: main, image: '{image}'}}]}}", name)
        made.client.create(pod.replaced(spec=pod.spec.replaced(node_name=f"n{node}")))
    made.run(1000 * SECOND)
    return running


def test_a_node_pulls_an_image_once_and_layers_that_it_has_never() -> None:
    pods = [("a", 0, "x:v1"), ("b", 0, "x:v1"), ("c", 0, "y:v1")]
    # 100 MB at 10 MB/s; b finds the image; of y the base is there
    assert started(1, {"node_bandwidth": 10 * MB}, pods) == {"a": 10, "b": 10, "c": 18}


def test_pulls_of_one_node_wait_for_each_other_or_share_its_bandwidth() -> None:
    pods = [("a", 0, "x:v1"), ("b", 0, "y:v1")]
    assert started(1, {"node_bandwidth": 10 * MB}, pods) == {"a": 10, "b": 18}
    together = started(1, {"node_bandwidth": 10 * MB}, pods, kubelet={"serialize_image_pulls": False})
    assert together == {"a": 18, "b": 18}, "180 MB in all: they share the base while it comes"


@pytest.mark.parametrize("nodes", [1, 2, 5, 10])
def test_nodes_share_the_registry_evenly(nodes: int) -> None:
    """Each of n nodes gets 1/n of 50 MB/s, but not more than its own 20 MB/s."""
    images = {"registry_bandwidth": 50 * MB, "node_bandwidth": 20 * MB}
    found = started(nodes, images, [(f"p{i}", i, "x:v1") for i in range(nodes)])
    assert list(found.values()) == pytest.approx([100 / min(50 / nodes, 20)] * nodes)


def test_a_registry_that_slows_down_or_breaks_is_noticed_by_pulls_under_way() -> None:
    story = Story("{containers: [{name: main}]}", 5, {"images": SAME_SIZE | {"registry_bandwidth": 10 * MB}})
    registry = story.cluster.registry
    registry.bandwidth_factor = 0.1
    story.run(25)
    registry.is_out = True  # 70 MB have arrived
    story.run(60)
    registry.is_out, registry.bandwidth_factor = False, 1
    story.run(200)
    reasons = [(time, states["main"]) for time, _, states in story.rows]
    assert reasons == [
        (0, "ContainerCreating"),
        (25, "ErrImagePull"),
        (26, "ImagePullBackOff"),
        (35, "ErrImagePull"),
        (36, "ImagePullBackOff"),
        (55, "ErrImagePull"),
        (56, "ImagePullBackOff"),
        (105, "ready"),
    ]


def test_a_pod_that_waits_for_an_image_starts_when_another_has_pulled_it() -> None:
    story = Story(
        "{containers: [{name: main, image: 'x:v1'}]}", 0, {"images": SAME_SIZE | {"node_bandwidth": 100 * MB}}
    )
    story.cluster.registry.is_out = True
    story.run(12)  # it would ask again after 30 s
    story.cluster.registry.is_out = False
    other = manifest("{containers: [{name: main, image: 'x:v1'}]}", "other")
    story.cluster.client.create(other.replaced(spec=other.spec.replaced(node_name="n0")))
    story.run(14)
    assert story.rows[-1][1] == "Running"


def test_the_pull_policy_decides_whether_the_registry_is_asked() -> None:
    options = {"images": SAME_SIZE}
    for policy, expected in (("IfNotPresent", "ready"), ("Always", "ErrImagePull"), ("Never", "ready")):
        story = Story("{containers: [{name: main, image: 'x:v1'}]}", 1, options)
        story.cluster.registry.is_out = True
        text = f"{{containers: [{{name: main, image: 'x:v1', imagePullPolicy: {policy}}}]}}"
        again = manifest(text, "again")
        story.cluster.client.create(again.replaced(spec=again.spec.replaced(node_name="n0")))
        story.cluster.run(story.cluster.kernel.now)
        (container,) = story.history.of("pods/default/again")[-1][4]["status"]["containerStatuses"]
        assert state(container) == expected, policy
    never = Story("{containers: [{name: main, image: 'x:v1', imagePullPolicy: Never}]}", 1, options)
    assert never.rows == [(0, "Pending", {"main": "ErrImageNeverPull"})]


def test_the_node_says_which_images_it_has_and_deletes_unused_ones_when_its_disk_fills() -> None:
    made = cluster({"images": SAME_SIZE}, scheduler=None, nodes=0)
    made.client.create(make_node("n0", cpu=8, memory="32Gi", resources={"ephemeral-storage": "1G"}))
    made.run(0)
    history = History(made)
    for number in range(11):  # 20 + 11 * 80 = 900 MB
        pod = manifest(f"{{containers: [{{name: main, image: 'x{number}:v1'}}]}}", f"p{number}")
        made.client.create(pod.replaced(spec=pod.spec.replaced(node_name="n0")))
        made.run((number + 1) * SECOND)
        if number != 5:
            made.client.delete(type(pod), "default", pod.name, grace_seconds=0)

    def images() -> list[str]:
        node = [row[4] for row in history.rows if row[3].endswith("/n0")][-1]
        return sorted(name for image in node["status"]["images"] for name in image["names"])

    made.run(20 * SECOND)
    assert len(images()) == 11
    made.run(320 * SECOND)
    assert images() == sorted(f"x{number}:v1" for number in (2, 3, 4, 5, 6, 7, 8, 9, 10)), "down to 80 %"


@pytest.mark.parametrize(("age", "phase"), [(130, "Running"), (60, "Failed")])
def test_unused_images_go_before_pods_when_containers_fill_the_disk_but_not_new_ones(age: int, phase: str) -> None:
    made = cluster({"images": SAME_SIZE}, scheduler=None, nodes=0)
    made.client.create(make_node("n0", cpu=8, memory="32Gi", resources={"ephemeral-storage": "1G"}))
    made.run(0)
    history = History(made)
    for name, does, time in (("old", "{}", 0), ("new", "{disk: 700M}", age)):  # 180 MB of images
        made.run(time * SECOND)
        pod = manifest(f"{{containers: [{{name: main, image: '{name}:v1'}}], does: {{main: {does}}}}}", name)
        made.client.create(pod.replaced(spec=pod.spec.replaced(node_name="n0")))
        made.run(time * SECOND)
        if name == "old":
            made.client.delete(type(pod), "default", name, grace_seconds=0)
    made.run((age + 20) * SECOND)
    assert history.of("pods/default/new")[-1][4]["status"]["phase"] == phase


def test_images_that_a_node_has_from_the_start_are_not_pulled() -> None:
    made = cluster({"images": SAME_SIZE | {"node_bandwidth": MB}}, scheduler=None, nodes=0)
    made.client.create(make_node("n0", images={"x:v1": 50 * MB}))
    pod = manifest("{containers: [{name: main, image: 'x:v1'}]}")
    made.client.create(pod.replaced(spec=pod.spec.replaced(node_name="n0")))
    made.run(0)
    assert made.kubelets["n0"].pods[0].status.phase == "Running"


@pytest.mark.slow
def test_sizes_and_popularity_follow_their_distributions() -> None:
    catalog = Catalog(ImagesConfig(number=50, popularity=1.0, median="200M", sigma=1.0), seed=3)
    sizes = np.log([catalog.image(f"i{n}:v1").size for n in range(2000)])
    assert np.exp(np.median(sizes)) == pytest.approx(200 * MB, rel=0.1)
    names = [catalog.name_for(f"w{n}") for n in range(20_000)]
    weights = 1 / np.arange(1, 51)
    found = [names.count(f"registry.local/image-{k:04}:v1") for k in range(3)]
    assert found == pytest.approx(20_000 * weights[:3] / weights.sum(), rel=0.1)
