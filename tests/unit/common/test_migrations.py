"""Each migration of results applies to the releases before its own, and to nothing else."""

import json

import pytest

from ksched.common.result_directory.migrations import (
    TRACE_CLOCK,
    added_columns,
    has_comparable_prices,
    implied_config,
    implied_trace_keys,
    migrated_facts,
)


def facts(minor, cluster=None, profile=None, mode="snapshot", replicate=None, **more):
    config = {"cluster": cluster or {}, "policy": {"profiles": [profile] if profile else []}, "replay": {"mode": mode}}
    return {"ksched": {"version": f"0.{minor}.1"}, "seed": 0, "config": config | {"replicate": replicate}, **more}


def configured(name, **args):
    return {"pluginConfig": [{"name": name, "args": args}]}


def migrated_args(*arguments, **keys):
    return implied_config(facts(*arguments, **keys))["policy"]["profiles"][0]["pluginConfig"][0]["args"]


@pytest.mark.parametrize(
    ("replay", "is_timed"), [({"mode": "timestamp"}, True), ({"mode": "fill"}, False), (None, False)]
)
@pytest.mark.parametrize("cluster", [None, {"nodes": 3}])
def test_the_first_release_gets_its_version_of_kubernetes_and_its_clock(cluster, replay, is_timed):
    migrated = migrated_facts({"config": {"cluster": cluster, "replay": replay}})
    assert migrated["config"]["cluster"] == {**(cluster or {}), "kubernetes": "1.30"}
    assert migrated[TRACE_CLOCK] is is_timed


@pytest.mark.parametrize("stored", [{}, {"config": {"cluster": {"kubernetes": "1.33"}}}])
def test_other_facts_stay(stored):
    assert migrated_facts(stored) == stored


@pytest.mark.parametrize(
    ("minor", "replicate", "seed", "keys"),
    [
        (16, None, 1, {}),
        (16, {"kind": "table"}, 0, {"propose_for": []}),
        (17, {"kind": "table"}, 0, {}),
        (5, {"kind": "window"}, 0, {"replicates": {"separate": True}}),
        (5, {"kind": "window", "windows": 4}, 0, {}),
        (5, {"resampled": "users"}, -2, {"edit": {"draw": 2, "resample": "users"}, "replicates": None}),
        (5, {"resampled": "users"}, 0, {}),
        (6, {"resampled": "users", "parts": 3}, 2, {}),
    ],
)
def test_a_replicate_is_built_as_its_release_built_it(minor, replicate, seed, keys):
    assert implied_trace_keys(facts(minor, replicate=replicate, seed=seed)) == keys


def test_prices_are_comparable_from_release_11():
    assert [has_comparable_prices(facts(minor)) for minor in (10, 11, 12)] == [False, True, True]


def test_stored_options_that_no_longer_exist_are_dropped():
    autoscaling = {"recorded": True, "fixed_order": True, "former_disruption": True}
    stored = facts(18, {"kubernetes": "1.35", "autoscaling": autoscaling, "faults": {"idle_syncs": False}})
    cluster = implied_config(migrated_facts(stored))["cluster"]
    assert cluster == {"kubernetes": "1.35", "autoscaling": {"recorded": True}, "faults": {}}


def test_a_price_of_zero_stood_for_none():
    groups = {"free": {"price": 0}, "paid": {"price": 2}}
    migrated = implied_config(facts(10, {"autoscaling": {"groups": groups}}))["cluster"]["autoscaling"]["groups"]
    assert migrated == {"free": {"price": None}, "paid": {"price": 2}}


@pytest.mark.parametrize(("minor", "calls", "added"), [(11, ["a"], {"enabled": True}), (11, [], {}), (12, ["a"], {})])
def test_traffic_ran_proxies(minor, calls, added):
    cluster = implied_config(facts(minor, {"traffic": {"calls": calls}, "proxy": {"sync": 1}}))["cluster"]
    assert cluster["proxy"] == {"sync": 1} | added


@pytest.mark.parametrize(
    ("minor", "plugin", "stored", "overhead"),
    [(14, "PowerAware", 1, None), (14, "PowerAware", 1.5, 1.5), (15, "PowerAware", 1, 1), (14, "Mine", 1, 1)],
)
def test_an_overhead_of_one_stood_for_none(minor, plugin, stored, overhead):
    assert (
        migrated_args(minor, profile=configured(plugin, energy={"overhead": stored}))["energy"]["overhead"] == overhead
    )
    assert migrated_args(minor, profile=configured(plugin)) == {}


def test_only_a_delay_without_any_intensity_gets_the_solar_day():
    day = [200 if 9 <= hour < 16 else 400 for hour in range(24)]
    assert migrated_args(16, profile=configured("CarbonDelay")) == {"intensity": day}
    assert migrated_args(16, profile=configured("CarbonDelay", intensity=[1])) == {"intensity": [1]}
    assert migrated_args(16, profile=configured("CarbonDelay"), forecast="oracle") == {}
    assert migrated_args(17, profile=configured("CarbonDelay")) == {}


@pytest.mark.parametrize(
    ("minor", "mode", "rule"), [(16, "timestamp", "wait"), (16, "fill", None), (17, "timestamp", None)]
)
def test_unfit_jobs_waited_in_timed_replays(minor, mode, rule):
    assert implied_config(facts(minor, mode=mode))["replay"].get("unfit_jobs") == rule


def test_job_policies_leave_the_extension_points_of_pods():
    share = {"name": "FairShare"}
    fit = {"name": "NodeResourcesFit"}
    plugins = {"queueSort": {"enabled": [share]}, "reserve": {"enabled": [share]}, "filter": {"enabled": [fit]}}
    (profile,) = implied_config(facts(2, profile={"plugins": plugins}))["policy"]["profiles"]
    assert profile["plugins"] == plugins | {"queueSort": {"enabled": []}, "jobs": {"enabled": [share]}}


@pytest.mark.parametrize(
    ("scheduled_us", "end_us", "cause", "nodes"),
    [
        (1, None, "node_crash", ["a"]),
        (5, 5, "node_crash", ["a"]),
        (1, 4, "node_crash", []),
        (6, None, "node_crash", []),
        (1, None, "preemption", []),
    ],
)
def test_a_crash_hit_the_nodes_that_lost_a_pod_at_its_time(scheduled_us, end_us, cause, nodes):
    tables = {
        "pods": [{"pod": "p", "node": "a", "t_scheduled_us": scheduled_us, "t_end_us": end_us}],
        "losses": [{"pod": "p", "cause": cause, "t_us": 5}],
        "faults": [{"kind": "node_crash", "target": "zone z", "t_begin_us": 5}],
    }
    assert added_columns("faults", [], 1, lambda table, names: tables[table]) == {"nodes": [nodes]}


def test_a_table_gets_only_the_columns_that_it_lacks_and_nothing_is_read_in_vain():
    assert added_columns("pods", [], 1, None) == {}
    assert added_columns("faults", ["nodes"], 1, None) == {}
    added = added_columns("requests", ["objections", "wanted_memory_b"], 1, None)
    assert added.keys() == {"wanted_cpu_milli", "unchecked"}
    assert "init containers" in json.loads(added["unchecked"][0])
