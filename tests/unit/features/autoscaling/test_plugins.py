"""What both autoscalers ask their plugins, and what they do with the answers."""

import pytest

from ksched.errors import InputError, PluginError
from ksched.framework.configure.registry import find
from tests.unit.features.autoscaling.scaled import Scaled

both = pytest.mark.parametrize("scaler", ["karpenter", "cluster-autoscaler"])
SIZES = {f"c{cpu}": {"resources": {"cpu": cpu}, "price": cpu / 4, "max": 2, "start_up": "10s"} for cpu in (2, 4, 8)}
PAIR = {"c8": SIZES["c8"] | {"start": 2}}


@pytest.fixture
def plugin(tmp_path):
    def write(*, score=None, rule=None):
        method = (
            "score_offerings(self, pods, offerings, nodes)" if score else "accept_consolidation(self, proposal, nodes)"
        )
        path = tmp_path / "mine.py"
        path.write_text(f"class Mine:\n    name = 'Mine'\n    def {method}:\n        {score or rule}\n")
        return str(path)

    return write


def effects(scaled):
    return next(row for row in scaled.scaling.scaler.plugins.effects() if row["plugin"] == "Mine")


@both
@pytest.mark.parametrize(("score", "bought"), [("offerings.price / 1000", "c8"), ("-offerings.price", "c4")])
def test_the_best_offering_that_fits_is_bought(plugin, scaler, score, bought):
    scaled = Scaled(SIZES, scaler=scaler, policy=plugin(score=f"return {score}"))
    scaled.add("a", cpu=3)
    scaled.run(25)
    assert [machine.group for machine in scaled.cloud.machines] == [bought]
    assert (effects(scaled)["decisions"], effects(scaled)["decided"]) == (1, int(bought == "c8"))


@both
def test_a_score_cannot_exceed_a_maximum(plugin, scaler):
    scaled = Scaled(SIZES, scaler=scaler, policy=plugin(score="return offerings.price"))
    scaled.add(*"abc", cpu=1, host_ports=[80])
    scaled.run(25)
    assert sorted(machine.group for machine in scaled.cloud.machines) == ["c4", "c8", "c8"]


@both
def test_a_refused_node_is_proposed_again_in_an_unchanged_cluster(plugin, scaler):
    scaled = Scaled(PAIR, scaler=scaler, policy=plugin(rule="return (proposal.running_s > 3000).all()"))
    scaled.add("a", "b", cpu=2)
    scaled.run(3000)
    assert (len(scaled.nodes), scaled.evicted) == (2, [])
    assert effects(scaled)["refused"] == effects(scaled)["decisions"] > 10
    scaled.run(4100)
    assert (len(scaled.nodes), len(scaled.evicted)) == (1, 1)


@both
def test_a_rule_can_keep_an_empty_node(plugin, scaler):
    scaled = Scaled(PAIR, scaler=scaler, policy=plugin(rule="return proposal.nodes.names[0] != 'c8-0'"))
    scaled.run(1000)
    assert scaled.nodes == ["c8-0"]


@both
def test_a_rule_sees_the_real_cluster_and_not_the_trial(plugin, scaler):
    seen = "nodes.requested('cpu').tolist(), len(proposal.pods), proposal.saving, proposal.replacement"
    scaled = Scaled(PAIR, scaler=scaler, policy=plugin(rule=f"self.seen = {seen}; return True"))
    scaled.add("a", "b", cpu=2)
    scaled.run(1000)
    assert scaled.scaling.scaler.plugins.rules[0].instance.seen == ([2000, 2000], 1, 2.0, None)


def test_a_replacement_saves_the_difference(plugin):
    rule = "self.seen = proposal.saving, *proposal.replacement.price, *proposal.disruption_cost(nodes); return False"
    scaled = Scaled(SIZES | {"c8": SIZES["c8"] | {"start": 1}}, scaler="karpenter", policy=plugin(rule=rule))
    scaled.add("a", "b", cpu=1)
    scaled.run(100)
    assert scaled.scaling.scaler.plugins.rules[0].instance.seen == (1.5, 0.5, 3)


@both
def test_accepting_overrides_no_protection(plugin, scaler):
    scaled = Scaled(PAIR, scaler=scaler, policy=plugin(rule="return True"))
    protected = {"karpenter.sh/do-not-disrupt": "true", "cluster-autoscaler.kubernetes.io/safe-to-evict": "false"}
    scaled.add("a", "b", cpu=2, annotations=protected)
    scaled.run(2000)
    assert scaled.evicted == []


@pytest.mark.parametrize(
    ("body", "message"),
    [
        ({"score": "return 1"}, r"returned int, expected float64\[2\] \(mine.py:3\)"),
        ({"score": "return 0 / (0 * offerings.price)"}, "returned NaN"),
        ({"rule": "pass"}, "expected True or False"),
    ],
)
def test_a_wrong_answer_names_its_line(plugin, body, message):
    scaled = Scaled(SIZES | {"c2": SIZES["c2"] | {"start": 1}}, scaler="karpenter", policy=plugin(**body))
    scaled.add("a", cpu=3)
    with pytest.raises(PluginError, match=message):
        scaled.run(100)


@pytest.mark.parametrize("policy", ["BalancedConsolidation", {"autoscaler": {"scan_interval": "1m"}}])
def test_fixed_groups_refuse_a_policy_for_an_autoscaler(policy):
    with pytest.raises(InputError, match="but none runs"):
        Scaled(PAIR, policy=policy)


def test_a_plugin_whose_only_hook_lacks_a_parameter_is_refused(tmp_path):
    path = tmp_path / "mine.py"
    path.write_text("class Mine:\n    name = 'Mine'\n    def accept_consolidation(self, p): return True\n")
    with pytest.raises(InputError, match="is called with") as raised:
        find(str(path))
    assert "(self, proposal, nodes)" in raised.value.hint


@pytest.mark.parametrize(("policy", "machine"), [("Balanced", "c8-0"), ("WhenEmptyOrUnderutilized", "c6-0")])
def test_a_balanced_pool_evicts_no_pod_to_save_a_quarter(policy, machine):
    groups = {"c8": SIZES["c8"] | {"start": 1}, "c6": {"resources": {"cpu": 6}, "price": 1.5, "max": 1}}
    scaled = Scaled(groups, scaler={"kind": "karpenter", "pools": {"all": {"consolidation_policy": policy}}})
    scaled.add("a", cpu=5)
    scaled.run(600)
    assert scaled.places == {"a": machine}
