"""No value or statement rests on a fault that the replay did not reach, and running services wait for their faults."""

import math
from random import Random

import pytest

import ksched
from ksched.report.answer.validity import warnings

from .features import draw_scenario
from .runner import event_budget

US = 1_000_000
SETTLE_S = 360
OF_FAULTS = ("service_outage", "service_degraded", "service_outage_worst", "control_plane_down", "lost_pods")
KINDS = (
    *("node_crash", "node_loss", "fault_rates", "kubelet_stall", "node_partition", "component_partition"),
    *("slow_network", "apiserver_restart", "etcd_crash", "etcd_pause", "etcd_partition", "etcd_slow_disk"),
    "slow_registry",
)
HARMLESS = ("replicas", "gpus", "infeasible_job", "bare_pods", "checkpoints", "dependencies", "no_decisions")
"""Features that interrupt no pod by themselves."""


def draw(seed):
    """Draw a scenario with a service that never ends, and with faults that may come after all jobs have ended."""
    rng = Random(f"{seed} events")
    kinds = [KINDS[seed % len(KINDS)], *rng.sample(KINDS[:3], rng.randrange(2))]
    scenario = draw_scenario(seed, ["endless_service", *kinds, *rng.sample(HARMLESS, 2)])
    if rng.random() < 0.3:  # like manifests
        scenario.jobs = [job for job in scenario.jobs if job.is_service]
    for entry in scenario.cluster["faults"].get("schedule", ()):
        entry["at"] = f"{rng.choice([100, 2500, 4000])}s"
    for entry in scenario.cluster["faults"].get("rates", ()):
        entry["mtbf"] = rng.choice(["5m", "1h", "9000d"])
    if horizon_s := rng.choice([None, None, 2000, 2510, 6000]):
        scenario.replay["horizon"] = f"{horizon_s}s"
    scenario.rival = {"filter": ["NodeName"]}
    return scenario


def seconds(text):
    return math.inf if text is None else int(text.removesuffix("s"))


@pytest.mark.slow
@pytest.mark.sample(13, release=39)
@pytest.mark.parametrize("seed", range(130))
def test_faults_are_reached_or_have_no_value(seed, tmp_path):
    scenario = draw(seed)
    with event_budget(2_000_000):
        results = ksched.run_experiment(scenario.write(tmp_path), tmp_path / "out", jobs=1, progress=False).results
    assert len(results.finished) == 6
    horizon_s = seconds(scenario.replay.get("horizon"))
    schedule = scenario.cluster["faults"].get("schedule", ())
    repairs_s = [seconds(entry["at"]) + seconds(entry.get("for")) for entry in schedule]
    if "rates" in scenario.cluster["faults"]:
        repairs_s.append(math.inf)

    for run in results.finished:
        faults = run.table("faults")
        for entry in schedule:
            # An earlier crash may have removed the only target.
            if seconds(entry["at"]) <= horizon_s and not scenario.has("node_loss"):
                assert seconds(entry["at"]) * US in set(faults["t_begin_us"])
            assert run.t_end_us >= min(seconds(entry["at"]), horizon_s) * US
        for repair_s in repairs_s:
            if math.isfinite(due_s := min(repair_s + SETTLE_S, horizon_s)):
                assert due_s * US <= run.t_end_us <= horizon_s * US

    is_reached = any(len(run.table("faults")) for run in results.finished)
    comparison = ksched.compare(results)
    values = comparison.per_run.dropna(subset="value").groupby("metric").size()
    assert [values.get(name, 0) for name in OF_FAULTS] == [6 * is_reached] * len(OF_FAULTS)
    if not is_reached:
        assert "uptime" not in comparison.summary()
        assert any("fault" in text.lower() for text in warnings(comparison))
