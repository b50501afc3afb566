"""Energy of runs, against sums done by hand."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest

from ksched.common.power import EnergyOptions, NodePower
from ksched.report.analysis.power_model import power_model
from ksched.report.answer.sentences import power_sentences
from ksched.report.data.power import rate_of
from ksched.report.metrics.energy import final_watts, kilowatt_hours

from .fabricated import small_run

HOUR = 3_600_000_000


def run(pods: list[dict[str, Any]], hours: int = 2, **node: Any) -> Any:
    nodes = {
        "node": "n", "t_add_us": 0, "t_remove_us": None, "cpu_milli": 10_000, "gpu_count": 2, "gpu_model": "T4",
        "final_cpu_milli": 5000, "final_gpu_milli": 500, "final_pods": 1,
    }  # fmt: skip
    tables = small_run([{"node": "n"} | pod for pod in pods], [nodes | node], end_us=hours * HOUR)
    tables.run = replace(tables.run, config={**tables.run.config, "replay": {"horizon": hours * HOUR * 1000}})
    return tables


def options(**written: Any) -> EnergyOptions:
    return EnergyOptions.model_validate({"machines": {"*": [100, 200]}, "switch_off_empty": False, **written})


def test_idle_and_busy_hours_add_up() -> None:
    half = {"cpu_milli": 5000, "gpu_milli": 1000, "t_finished_us": HOUR}
    # Machine 150 W for an hour and 100 W for one; two T4 of 10 W, of which one is busy with 70 W for an hour.
    assert kilowatt_hours(run([half]), options()) == pytest.approx((150 + 100 + 80 + 20) / 1000)


def test_an_empty_node_that_is_switched_off_draws_nothing() -> None:
    late = {"cpu_milli": 10_000, "t_scheduled_us": HOUR}
    assert kilowatt_hours(run([late]), options(switch_off_empty=True)) == pytest.approx((200 + 20) / 1000)


def test_a_node_draws_only_while_it_is_there() -> None:
    assert kilowatt_hours(run([], t_add_us=HOUR // 2, t_remove_us=HOUR), options()) == pytest.approx(0.06)


def test_rates_by_the_hour_weigh_each_hour_and_begin_again_after_a_day() -> None:
    day = run([], hours=25)
    prices = rate_of(day, options(price=[1.0, 3.0, *[0.0] * 22]), "price")
    assert kilowatt_hours(day, options(), prices) == pytest.approx((1 + 3 + 1) * 0.12)


def test_overhead_multiplies_everything() -> None:
    assert kilowatt_hours(run([]), options(overhead=1.5)) == pytest.approx(1.5 * 0.24)
    assert final_watts(run([{"cpu_milli": 5000, "gpu_milli": 500}]), options(overhead=1.5)) == pytest.approx(
        1.5 * (150 + 20 + 0.5 * 60)
    )


@pytest.mark.parametrize(
    ("machines", "model", "told"),
    [
        ({"n*": "Ice Lake"}, "T4", []),
        ({"node-*": "Ice Lake"}, "T4", ["No node name matches 'node-*'", "Power is assumed to be that of Cascade"]),
        ({"*": "Ice Lake"}, "Z9", ["GPU model Z9 is assumed"]),
    ],
)
def test_what_had_to_be_assumed_is_said(machines: dict[str, str], model: str, told: list[str]) -> None:
    tables = run([], gpu_model=model)
    tables.run = replace(tables.run, experiment={"energy": {"machines": machines}})
    said = map(str, power_sentences(power_model([tables])))
    assert all(sentence.startswith(start) for sentence, start in zip(said, told, strict=True))


@pytest.mark.parametrize(
    ("model", "watts"),
    [
        ("Tesla-T4", 70),
        ("nvidia-tesla-t4", 70),
        ("NVIDIA A100-SXM4-80GB", 400),
        ("Tesla-P4", 75),
        ("NVIDIA-A10G", None),
    ],
)
def test_the_product_name_of_a_gpu_finds_its_curve(model, watts):
    power = NodePower(EnergyOptions(gpus={"P4": (10, 75)}))
    assert (power.gpu(model).curve[-1] if power.knows_gpu(model) else None) == watts
