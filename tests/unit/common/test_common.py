"""Keyed randomness, durations and timestamps."""

from datetime import datetime

import pytest
from pydantic import TypeAdapter

from ksched.common import randomness
from ksched.common.times import format_timestamp, parse_duration, parse_go_duration
from ksched.sim.delays import Duration


def test_draws_keep_the_values_that_stored_results_depend_on() -> None:
    assert randomness.draw(randomness.key(7, "a"), 1) == 11022480074390251680
    assert randomness.component_generator(7, "a").random() == 0.40459780129722767
    assert randomness.trace_generator(7, "a").random() == 0.7482444487932955
    assert randomness.resampling_generator("a").random() == 0.16441050396696144
    assert randomness.keyed_generator(7, "a").random() == 0.369810086022789
    assert randomness.keyed_uniform(7, "a") == 0.8596644254279183
    assert randomness.keyed_uniform("7/a", size=6) == 0.7659894501496485
    assert randomness.keyed_bits(7, "a", size=7) == 60581047118603674
    assert randomness.keyed_bits(7, "a", size=64) >> 480 == 4113564639


@pytest.mark.parametrize(("text", "seconds"), [("1d", 86400), ("1w", 604800), ("1H 30 min", 5400), ("1e3s", 1000)])
def test_options_accept_more_than_kubernetes_fields(text: str, seconds: int) -> None:
    assert TypeAdapter(Duration).validate_python(text) == seconds * 10**9
    with pytest.raises(ValueError, match=text):
        parse_go_duration(text)


def test_bare_numbers_and_signs_are_accepted_on_request() -> None:
    assert parse_duration("1m30", bare_seconds=True) == 90 * 10**9
    assert parse_go_duration("-1m.5s", signed=True) == -60_500_000_000


@pytest.mark.parametrize("date", ["2024-01-02", "1.2.2024", "2 May 2024", "12:30"])
def test_a_date_is_not_a_duration(date: str) -> None:
    with pytest.raises(ValueError, match=date):
        parse_duration(date, bare_seconds=True)


@pytest.mark.parametrize(("zone", "suffix"), [("", "Z"), ("+00:00", "Z"), ("+02:00", "+02:00")])
def test_timestamps(zone: str, suffix: str) -> None:
    moment = datetime.fromisoformat(f"2025-01-02T03:04:05.9{zone}")
    assert format_timestamp(moment) == f"2025-01-02T03:04:05{suffix}"
    assert format_timestamp(moment, micro=True) == f"2025-01-02T03:04:05.900000{suffix}"
