"""Settings fitted to a trace make one like it, and say how far off it is."""

from __future__ import annotations

import pytest

from ksched.errors import InputError
from ksched.traces import load_trace
from ksched.traces.analysis.fit import fit
from tests.unit.traces.factories import S, trace


@pytest.mark.slow
def test_settings_fitted_to_a_trace_make_one_like_it() -> None:
    found = fit(load_trace("quickstart"))
    generated = {one.measure: (one.generated, one.fitted) for one in found.differences}
    for measure, tolerance in (
        ("jobs per hour", 0.05), ("run time (s), median", 0.2), ("run time (s), 90 %", 0.25), ("pods per job", 0.1),
        ("size (GPUs), mean", 0.15), ("top user, jobs", 0.2),
    ):  # fmt: skip
        made, seen = generated[measure]
        assert made == pytest.approx(seen, rel=tolerance), measure
    assert all(distance < 0.1 for distance, _ in found.distances.values())


def test_too_few_jobs_or_no_times_are_no_ground_for_a_fit() -> None:
    with pytest.raises(InputError, match="a fit needs 90 jobs"):
        fit(trace([{}], [{"t_submit": t * S} for t in range(50)]))
    with pytest.raises(InputError, match="no times to fit"):
        fit(trace(time_quality="none"))
