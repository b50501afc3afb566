from collections import Counter

import numpy as np
import pytest
from scipy.stats import chisquare

from ksched.cluster.proxy.balancers import (
    TIME_WAIT,
    LeastConnections,
    RandomRules,
    RoundRobin,
    SourceHash,
    chances_of_rules,
)

CLIENT = "10.244.0.9"


def taken(balancer, count, now=0):
    return "".join(balancer.choose(CLIENT, now) for _ in range(count))


def chance_of_even_shares(balancer):
    """p of a chi-square test that connections are spread evenly over seven pods."""
    balancer.update("abcdefg")
    counts = Counter(balancer.choose(CLIENT, 0) for _ in range(70_000))
    return chisquare([counts[pod] for pod in "abcdefg"]).pvalue


@pytest.mark.slow
def test_iptables_chooses_each_pod_equally_often():
    # An even chain fails this for one seed in a thousand.
    assert chance_of_even_shares(RandomRules(np.random.default_rng(7).random)) > 0.001


@pytest.mark.slow
def test_the_test_of_even_shares_notices_a_pod_with_ten_percent_more():
    draw = np.random.default_rng(7).random
    assert chance_of_even_shares(RandomRules(lambda: draw() if draw() > 0.1 / 7 else 0.0)) < 0.001


def test_a_rule_of_iptables_matches_with_one_over_those_that_are_left():
    # 1/3, then 1/2 of the rest, then the last; kube-proxy writes 0.3333333333 and 0.5000000000.
    first = 0.3333333333
    assert chances_of_rules(3) == (first, first + (1 - first) / 2, 1.0)
    assert chances_of_rules(1) == (1.0,)


def test_round_robin_begins_with_the_backend_added_last():
    balancer = RoundRobin()
    balancer.update("abc")
    assert taken(balancer, 7) == "cbacbac"


def test_round_robin_goes_on_where_it_was_when_backends_come_and_go():
    balancer = RoundRobin()
    balancer.update("abcd")
    assert taken(balancer, 2) == "dc"
    balancer.update("abd")  # c, used last, is gone: b was next
    assert taken(balancer, 1) == "b"
    balancer.update("abde")  # e becomes the first of the list, and is reached after a
    assert taken(balancer, 3) == "aed"


def test_least_connections_fills_up_the_one_with_the_fewest():
    balancer = LeastConnections()
    balancer.update("abc")
    assert taken(balancer, 4) == "cbac"  # on equal terms the first of the list
    balancer.closed("b", 0)
    assert taken(balancer, 3) == "bab"


def test_a_closed_connection_counts_for_two_minutes():
    balancer = LeastConnections()
    balancer.update("ab")
    assert taken(balancer, 1) == "b"
    balancer.closed("b", 0)
    assert taken(balancer, 1, TIME_WAIT - 1) == "a"
    balancer.closed("a", TIME_WAIT - 1)
    assert taken(balancer, 1, TIME_WAIT) == "b"


def test_source_hash_keeps_a_client_at_one_pod_and_spreads_clients():
    balancer = SourceHash()
    balancer.update("abcd")
    clients = [f"10.244.{i // 250}.{i % 250 + 1}" for i in range(2000)]
    chosen = [balancer.choose(client, 0) for client in clients]
    assert chosen == [balancer.choose(client, 0) for client in clients]
    assert min(Counter(chosen).values()) > 400


@pytest.mark.parametrize("make", [RoundRobin, LeastConnections])
def test_every_scheduler_of_ipvs_uses_equal_pods_equally(make):
    balancer = make()
    balancer.update("abcde")
    assert set(Counter(taken(balancer, 500)).values()) == {100}
