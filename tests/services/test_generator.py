"""The invented clusters are as healthy as the other tests assume."""

import pytest

from tests.services.generator import draw_traits, generate
from tests.services.truth import END, HOUR, RESOURCES


@pytest.fixture(params=range(8))
def cluster(request):
    return generate(request.param, draw_traits(request.param))


def test_a_seed_decides_the_cluster():
    traits = draw_traits(0)
    assert generate(1, traits) == generate(1, traits)
    assert generate(1, traits) != generate(2, traits)


def test_all_pods_but_the_stuck_one_fit_on_their_nodes(cluster):
    assert {workload.name for workload, pod in cluster.pods if pod.node is None} <= {"oversized"}
    for node in cluster.nodes:
        pods = [pod for _, pod in cluster.pods if pod.node == node.name]
        for time in {pod.start for pod in pods}:
            for resource in RESOURCES:
                assert sum(pod.request(resource) for pod in pods if pod.start <= time < pod.end) <= node.size[resource]


def test_requests_are_admissible_and_usage_stays_clear_of_the_limits(cluster):
    for workload, pod in cluster.pods:
        for container in pod.containers:
            for resource in RESOURCES:
                lowest, limit = cluster.request_range(workload, container, resource)
                assert lowest <= container.requests[resource] <= limit
                assert max(pod.usage(container, resource, time) for time in range(0, END, HOUR // 3)) < 0.95 * limit
