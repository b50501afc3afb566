"""The files that hold an autoscaler's settings."""

from pathlib import Path

import pytest

from ksched.errors import InputError
from ksched.runs.policies import read_policy
from ksched.runs.scaler_options.cluster_autoscaler import ClusterAutoscalerOptions
from ksched.runs.scaler_options.settings import with_settings
from tests.unit.features.autoscaling.test_node_pools import manifest


@pytest.fixture(autouse=True)
def folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


@pytest.mark.parametrize("disruption", [{"consolidateAfter": "soon"}, {"consolidateAftr": "1m"}, {"weight": 3}])
def test_a_mistake_in_a_manifest_has_its_line(disruption):
    with pytest.raises(InputError, match=r"pool\.yaml:7: spec\.disruption\."):
        read_policy(manifest(disruption=disruption))


@pytest.mark.parametrize(
    "text",
    [
        "--scale-down-unneeded-time=2m\n# a comment\n--ignore-daemonsets-utilization",
        "./cluster-autoscaler --scale-down-unneeded-time 2m \\\n  --ignore-daemonsets-utilization=true",
        '- "--scale-down-unneeded-time=2m"\n- --ignore-daemonsets-utilization',
        "scale-down-unneeded-time: 2m\nignore_daemonsets_utilization: true",
        "autoscaler: {scale_down_unneeded_time: 2m, ignore-daemonsets-utilization: true}",
    ],
)
def test_flags_replace_only_their_own_options(text):
    Path("flags.txt").write_text(text)
    scaler = with_settings(ClusterAutoscalerOptions(max_nodes_total=7), read_policy("flags.txt").fragment.autoscaler)
    expected = {"scale_down_unneeded_time": 120 * 10**9, "ignore_daemonsets_utilization": True, "max_nodes_total": 7}
    assert scaler.model_dump(exclude_defaults=True) == expected


def test_an_unmodelled_flag_warns_and_a_misspelt_one_is_refused():
    Path("flags.txt").write_text("--expander=price\n--balance-similar-node-groups")
    with pytest.warns(Warning, match="not modelled.*--balance-similar-node-groups"):
        read_policy("flags.txt")
    Path("flags.txt").write_text("--expander=price\n--scan-intervall=1m")
    with pytest.raises(InputError, match=r"flags\.txt:2"):
        read_policy("flags.txt")
