"""The values of a sweep between which a policy crosses the baseline."""

from dataclasses import replace
from types import SimpleNamespace

import numpy as np
import pytest

from ksched.report.analysis.axes import axis_scales
from ksched.report.analysis.grid import _variant_axes
from ksched.report.analysis.work import Work

from .invented import invented

WAITS = 100.0 + np.arange(12)
TIMES = ("5ms", "50ms", "1s", "2s")
NOISY_LOSS = np.tile([0.8, 1.25], 6)
NOISY_GAIN = np.tile([0.8, 1.15], 6)


def results(changed, values=TIMES, key="decision", policies=("default", "mine", "rival")):
    """Describe runs in which the axis `time` sets a key of the scheduler to 1, 2, ... s for the `changed` policies."""
    runs = []
    for policy in policies:
        for seconds, value in enumerate(values, 1):
            scheduler = {key: {"kind": "constant", "value": seconds * 10**9 * (policy in changed)}}
            config = {"policy": policy, "cluster": {"scheduler": scheduler}}
            run = {"axes": {"policy": policy, "time": value}, "config": config, "facts": {}, "trace": {}}
            runs.append(SimpleNamespace(**run, pending_time_meaningful=True, replicate={}, run_id=""))
    return SimpleNamespace(axes={"policy": policies, "time": values}, finished=runs)


def summary(factors, key="decision", **options):
    """Summarize variants whose waits are multiples of the baseline's. They are listed in descending order."""
    values = {"default": {"job_wait_mean": WAITS}}
    cells = {("default", "demo"): {"policy": "default"}}
    for time, factor in reversed(list(zip(TIMES, factors, strict=True))):
        values[time] = {"job_wait_mean": WAITS * factor}
        cells[time, "demo"] = {"policy": "mine", "time": time}
    comparison = replace(invented(values, **options), cells=cells, variants=("time",))
    vars(comparison.results).update(vars(results(["mine"], key=key)))
    return comparison.answer


@pytest.mark.parametrize(
    ("changed", "key", "variants"),
    [
        (["mine"], "decision", True),
        (["mine"], "decision_per_node", True),
        (["mine", "rival"], "decision", True),
        (["default"], "decision", True),
        (["default", "mine"], "decision", False),
        (["default", "mine", "rival"], "decision", False),
        (["mine"], "instances", False),
    ],
)
def test_decision_times_make_variants_unless_the_baseline_shares_them(changed, key, variants):
    axes = _variant_axes(results(changed, key=key), {"policy": "default"})
    assert axes == ({"time": set(changed)} if variants else {})


def test_the_decision_time_of_the_only_policy_is_that_of_the_cluster():
    assert _variant_axes(results(["mine"], policies=["mine"]), {"policy": "mine"}) == {}


@pytest.mark.parametrize(
    ("values", "key", "positions"),
    [
        (("0", "500us", "2m"), "other", [0, 0.0005, 120]),
        (("1m", "2m"), "decision", [60, 120]),
        (("fast", "slow"), "decision", [1, 2]),
        (("fast", "slow"), "other", None),
        (("250m", "500m"), "other", None),
    ],
)
def test_durations_lie_on_a_scale_of_seconds(values, key, positions):
    scale = axis_scales(results(["mine"], values, key)).get("time")
    assert (scale and list(scale.positions.values())) == positions


@pytest.mark.slow
@pytest.mark.parametrize(
    ("factors", "brackets", "words"),
    [
        ((0.1, 0.5, 1.3, 2), [("50ms", "1s")], "mine crosses default between time 50ms (50% lower"),
        ((0.1, 0.2, 0.3, 0.5), [], "no crossing"),
        ((0.5, 2, 2, 0.5), [("5ms", "50ms"), ("1s", "2s")], "again between 1s and 2s"),
        ((0.5, NOISY_LOSS, NOISY_GAIN, 2), [("5ms", "2s")], "at 50ms and 1s: not significant"),
        ((0.1, 0.2, 0.5, NOISY_LOSS), [("1s", "2s")], "appears to cross"),
        ((NOISY_GAIN,) * 4, [], "does not differ significantly"),
        ((1, 2, 3, 4), [], "no crossing"),
    ],
)
def test_the_summary_brackets_each_crossing(factors, brackets, words):
    answer = summary(factors)
    (curve,) = answer.curves
    assert [(before.value, after.value) for before, after in curve.crossings] == brackets
    assert words in str(answer)


@pytest.mark.slow
def test_a_lead_with_less_work_is_no_crossing():
    answer = summary((2, 3, 4, 0.5), work={"2s": Work(0.5, 0.5)})
    assert answer.curves[0].crossings == ()
    assert "at 2s: incomparable" in str(answer)


@pytest.mark.slow
def test_another_axis_needs_a_significant_crossing():
    assert "mine crosses default" in str(summary((0.1, 0.2, 0.5, 2), "other"))
    assert summary((0.1, 0.2, 0.5, NOISY_LOSS), "other").curves == ()
