"""Turn the windows of a continuous replay into batches, or say why a difference between them cannot be tested."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

import numpy as np

from ksched.report.data.job_classes import seconds
from ksched.report.data.results import Run, RunTables
from ksched.report.statistics.batch_means import Batching, backlog, batching
from ksched.report.statistics.samples import Floats

GROWING = "the backlog grows, so there is no steady state"
CORRELATED = "the backlog changes too slowly for the windows to be independent"
NOT_A_MEAN = "it is not a mean or total over windows"
NOT_OVERALL = "the whole replay does not confirm it"
REASONS = (GROWING, CORRELATED, NOT_A_MEAN, NOT_OVERALL)
"""Why a difference between continuous replays has no interval. A row's note begins with the reason."""
_TOLERANCE = 1e-6


class Sizes(NamedTuple):
    """What a window's mean may be taken over."""

    jobs: int
    replicas: int
    duration_us: int


class Contributions(NamedTuple):
    """Each window's contribution to a pooled value, in order of time and scaled so that their mean is that value."""

    values: Floats
    baseline: Floats
    is_per_job: bool


def replay_batching(run: RunTables, windows: Sequence[Run]) -> tuple[Batching, Batching]:
    """Choose the batches of one replay.

    Returns:
        Those for means over jobs, whose windows are linked by waiting jobs, and those for other metrics, whose
        windows are also linked by running jobs.
    """
    jobs = run.replay.job_records.dropna(subset=["t_submit_us"]).sort_values("t_submit_us", kind="stable")
    arrivals = seconds(jobs["t_submit_us"])
    edges = sorted(window.replicate["measure_from_us"] for window in windows)
    firsts = np.searchsorted(arrivals, np.array([*edges, max(one.replicate["measure_to_us"] for one in windows)]) / 1e6)
    stays = (jobs["wait_s"].to_numpy(dtype="float64", na_value=np.nan), seconds(jobs["t_end_us"]) - arrivals)
    started = jobs["t_start_us"].notna().to_numpy()  # jobs that fit no node pile up, but delay no other
    series = (backlog(arrivals, np.where(started, np.nan_to_num(stay, nan=np.inf), 0.0)) for stay in stays)
    waiting, present = (batching(one[firsts[0] : firsts[-1]], firsts[:-1] + 0.0) for one in series)
    return waiting, fewer(waiting, present)


def fewer(one: Batching, other: Batching) -> Batching:
    """Return the batching that holds for both."""
    return Batching(min(one.count, other.count), one.growing or other.growing)


def contributions(windows: Floats, pooled: Floats, weights: Sequence[tuple[Floats, bool]]) -> Contributions | None:
    """Split the pooled values of a policy and its baseline among their windows.

    A metric does not declare how it pools, so each weighting is checked against the value on the pooled jobs.

    Args:
        windows: A row per window: the policy's value and the baseline's.
        pooled: Their values over all windows.
        weights: Candidate weights, shaped like ``windows``, and whether they count jobs or pods.

    Returns:
        The contributions, or None if the metric is neither a total nor a mean with one of these weights.
    """
    known = np.nan_to_num(windows)
    if np.allclose(known, pooled, rtol=1e-12, atol=0):  # a figure of the whole run, which ignores windows
        return None
    candidates = [(weight / np.maximum(weight.sum(axis=0), 1), is_per_job) for weight, is_per_job in weights]
    for shares, is_per_job in [*candidates, (np.ones_like(known), False)]:
        parts = known * shares
        if np.allclose(parts.sum(axis=0), pooled, rtol=_TOLERANCE, atol=0):
            return Contributions(len(parts) * parts[:, 0], len(parts) * parts[:, 1], is_per_job)
    return None
