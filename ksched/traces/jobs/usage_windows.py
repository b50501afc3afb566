"""Build the table ``usage`` from the pods' samples, and from the means of those that have none.

*Samples* are a data frame with the columns ``pod`` (its ID), ``part`` (equal for one container of a pod), ``t0`` and
``t1`` (microseconds on the trace's clock), and some of the columns in ``USED``.
"""

from __future__ import annotations

from collections.abc import Mapping

import numpy as np
import pandas as pd
import pyarrow as pa

from ksched.common import limits, nouns
from ksched.common.warning_record import Rank, WarningRecord
from ksched.traces.build import masked, table_of
from ksched.traces.jobs.job_rows import JobRows
from ksched.traces.rows import Array, TableRows
from ksched.traces.schema import USAGE
from ksched.traces.table_reader.vocabulary import USED
from ksched.traces.usage_windows import inside_gaps
from ksched.units import US_PER_HOUR

_STORED = {"cpu_used": "cpu_mean", "cpu_peak": "cpu_max", "memory_used": "mem_mean", "memory_peak": "mem_max"}
_MAX_OUTSIDE = 0.25
"""If a larger share of the samples lies outside the lives of their pods, the clocks may differ."""
_MAX_UNSAMPLED = 0.1
"""If a larger share of the time lies in long gaps between samples, a replay may miss the peaks."""
MAX_CONFLICTS = 0.01
"""The share of a table's rows that may give a pod a second value at one time, as a glitch of the monitor."""


def warn_of_repeats(rows: TableRows, column: str, repeats: Array) -> None:
    """Warn of the rows that repeat the pod and time of another."""
    text = f"{repeats.sum():,} of {len(rows):,} rows repeat the pod and time of another, and the largest value counts"
    rows.warn(column, "repeated-samples", f"{text}; first: {rows.place(int(repeats.argmax()))}")


def container_parts(names: pa.Array) -> Array:
    """Return the ``part`` of each container. It is a hash of the name, so that several tables agree."""
    containers = names.fill_null("").dictionary_encode()
    hashes = pd.util.hash_array(containers.dictionary.to_numpy(zero_copy_only=False))
    return np.asarray(hashes.view(np.int64)[containers.indices.to_numpy()])


def first_pods(jobs: JobRows) -> Array:
    """Return the ID of each row's first pod."""
    return np.asarray(np.cumsum(jobs.pods) - jobs.pods)


def for_each_pod(jobs: JobRows, samples: pd.DataFrame, row: Array) -> pd.DataFrame:
    """Give the samples of some rows of the job table to all pods for which these rows stand."""
    copies = jobs.pods[row]
    if (copies == 1).all():
        return samples.assign(pod=first_pods(jobs)[row])
    limits.SAMPLES.check(copies.sum(), jobs.rows.where)
    source = np.repeat(np.arange(len(row)), copies)
    replica = np.arange(len(source)) - (np.cumsum(copies) - copies)[source]
    return samples.iloc[source].assign(pod=first_pods(jobs)[row[source]] + replica)


def joined_samples(jobs: JobRows, samples: pd.DataFrame) -> pd.DataFrame:
    """Convert the samples of the job table itself, which have the source's clock and the ``origin`` of their row."""
    row = pd.Index(jobs.rows.origins()).get_indexer(pd.Index(samples["origin"]))
    samples = samples[row >= 0].drop(columns="origin")
    row = row[row >= 0]
    samples[["t0", "t1"]] -= jobs.zero
    for name in filter(samples.__contains__, USED):
        if jobs.is_total(name):
            samples[name] /= jobs.pods[row]
    return for_each_pod(jobs, samples, row)


def peak_usage(jobs: JobRows, samples: pd.DataFrame | None, resource: str) -> Array:
    """Return the sum of the peaks of each pod's containers; NaN if the resource is not measured."""
    peaks = np.full(len(jobs.row), np.nan)
    for name in (name for name in USED if USED[name] == resource):
        if name == "cpu_peak":  # a replay shares out the mean
            continue
        if name in jobs.measures:
            peaks = np.fmax(peaks, jobs.measures[name][jobs.row])
        if samples is not None and name in samples:
            by_pod = samples.groupby(["pod", "part"])[name].max().groupby("pod").sum(min_count=1)
            peaks = np.fmax(peaks, by_pod.reindex(range(len(peaks))).to_numpy())
    return peaks


def usage_table(
    jobs: JobRows, samples: pd.DataFrame | None, cpu_scale: int, containers: pd.DataFrame | None
) -> tuple[pa.Table | None, list[WarningRecord]]:
    """Build the table, or None if no pod has usage. Also return notes on what it holds and lacks.

    The named ``containers`` keep a series each, and those of other pods are summed.
    """
    means = _means(jobs)
    if samples is None and not means:
        return None, []
    notes: list[WarningRecord] = []
    parts = []
    has_mean = np.zeros(len(jobs.row), dtype=bool)
    for values in means.values():
        has_mean |= ~np.isnan(values)
    if samples is not None and len(windows := _windows(samples, containers)):
        windows = _within_lives(jobs, windows, notes)
        pod = windows["pod"].to_numpy()
        notes += _long_gaps(windows)
        for name in filter(means.__contains__, ("cpu_used", "memory_used")):
            own = windows[name].to_numpy() if name in windows else np.full(len(pod), np.nan)
            has_samples = np.isin(pod, pod[~np.isnan(own)])
            windows[name] = np.where(~has_samples & (windows["container"] < 0), means[name][pod], own)
        has_mean[pod] = False
        parts.append(windows)
    if has_mean.any():
        parts.append(_whole_runs(jobs, np.flatnonzero(has_mean), means))
    if not sum(map(len, parts)):
        return None, notes

    windows = pd.concat([part for part in parts if len(part)], ignore_index=True)
    del parts
    for name in filter(windows.__contains__, ("cpu_used", "cpu_peak")):
        windows[name] *= cpu_scale
    # Sorting here is cheaper than sorting the full table, with its empty columns.
    order = np.argsort(windows["t0"].to_numpy(), kind="stable")
    columns = {name: windows[name].to_numpy()[order] for name in ("t0", "t1")}
    columns["subject"] = np.ones(len(order), dtype=np.uint8)
    columns["subject_id"] = windows["pod"].to_numpy()[order]
    columns["unit"] = np.zeros(len(order), dtype=np.uint8)
    for name in filter(windows.__contains__, USED):
        columns[_STORED[name]] = windows[name].to_numpy(np.float32)[order]
    if containers is not None and (windows["container"] >= 0).any():
        rows = windows["container"].to_numpy()[order]
        names = pa.array(containers["container"].tolist(), pa.utf8()).dictionary_encode()
        columns["container"] = names.take(masked(rows, rows >= 0))
    return table_of(USAGE, columns), [*notes, _summary(windows, len(jobs.row))]


def _means(jobs: JobRows) -> dict[str, Array]:
    """Return the usage in the job table's own rows, by pod."""
    return {name: jobs.measures[name][jobs.row] for name in USED if name in jobs.measures}


def _whole_runs(jobs: JobRows, pod: Array, means: Mapping[str, Array]) -> pd.DataFrame:
    row = jobs.row[pod]
    begin = jobs.begin()[row]
    columns = {"pod": pod, "container": np.int32(-1), "t0": begin, "t1": begin + jobs.known_run()[row]}
    return pd.DataFrame(columns | {name: values[pod] for name, values in means.items()}, copy=False)


def _begins_run(*keys: Array) -> Array:
    """Mark the positions at which any of some sorted keys changes, and the first."""
    is_new = np.ones(len(keys[0]), dtype=bool)
    is_new[1:] = np.logical_or.reduce([key[1:] != key[:-1] for key in keys])
    return is_new


def _windows(samples: pd.DataFrame, containers: pd.DataFrame | None) -> pd.DataFrame:
    """Build the windows, each with its row of ``containers``, or -1 if it is for a whole pod."""
    if containers is None:
        return _summed(samples).assign(container=np.int32(-1))
    known = pd.MultiIndex.from_frame(containers[["pod", "part"]])
    row = known.get_indexer(pd.MultiIndex.from_frame(samples[["pod", "part"]]))
    # The usage of a container that the pod's rows lack must not vanish from its node.
    is_measured = samples.filter(list(USED)).notna().any(axis="columns").to_numpy()
    is_summed = samples["pod"].isin(samples["pod"][(row < 0) & is_measured]).to_numpy()
    own = _summed(samples.assign(pod=row)[~is_summed & is_measured])
    own = own.assign(container=own["pod"], pod=containers["pod"].to_numpy()[own["pod"]])
    parts = [part for part in (own, _windows(samples[is_summed], None)) if len(part)]
    return pd.concat(parts or [own], ignore_index=True)


def _summed(samples: pd.DataFrame) -> pd.DataFrame:
    """Give each pod a window from each time at which any of its containers was sampled, sorted by pod and time."""
    names = [name for name in USED if name in samples and samples[name].notna().any()]
    order = np.lexsort((samples["t0"], samples["pod"]))
    samples = samples.iloc[order[samples[names].notna().any(axis="columns").to_numpy()[order]]]
    if samples.empty:
        return samples
    for peak, mean in (("cpu_peak", "cpu_used"), ("memory_peak", "memory_used")):
        if peak in names and mean in names:
            samples = samples.assign(**{peak: samples[peak].fillna(samples[mean])})
    pod, begin = samples["pod"].to_numpy(), samples["t0"].to_numpy()
    is_new = _begins_run(pod, begin)
    end = np.maximum.reduceat(samples["t1"].to_numpy(), np.flatnonzero(is_new))
    pod, begin = pod[is_new], begin[is_new]
    end[:-1] = np.where(pod[1:] == pod[:-1], np.minimum(end[:-1], begin[1:]), end[:-1])
    windows = pd.DataFrame({"pod": pod, "t0": begin, "t1": end}, copy=False)

    window = np.cumsum(is_new) - 1
    has_containers = _begins_run(samples["pod"].to_numpy(), samples["part"].to_numpy()).sum() > _begins_run(pod).sum()
    for name in names:
        if has_containers:
            sums = _sum_of_containers(samples.assign(window=window).dropna(subset=name), name, windows)
        else:
            sums = np.fmax.reduceat(samples[name].to_numpy(), np.flatnonzero(is_new))
        windows[name] = sums
    for resource in ("cpu", "memory"):
        _fill_missed(windows, [name for name in names if USED[name] == resource])
    return windows


def _fill_missed(windows: pd.DataFrame, names: list[str]) -> None:
    """Fill the columns of one resource in place, since a missed measurement is not a usage of zero."""
    is_known = windows[names].notna().to_numpy()
    if is_known.all():
        return
    pod = windows["pod"].to_numpy()
    is_sampled = np.asarray(is_known.any(axis=1))
    for name in names:
        filled = windows[name].groupby(pod).ffill().groupby(pod).bfill().to_numpy()
        windows[name] = np.where(inside_gaps(is_sampled, _begins_run(pod), filled), np.nan, filled)


def _sum_of_containers(samples: pd.DataFrame, name: str, windows: pd.DataFrame) -> Array:
    """Add up a column by window. A container's value holds until its next sample, or until its last one ends."""
    own = samples.groupby(["pod", "part", "window"], as_index=False)[[name, "t0", "t1"]].max()
    is_first = _begins_run(own["pod"].to_numpy(), own["part"].to_numpy())
    values = own[name].to_numpy()
    steps = np.where(is_first, values, values - np.roll(values, 1))
    change = np.bincount(own["window"], steps, len(windows))
    running = np.bincount(own["window"][is_first], minlength=len(windows))

    last = own[np.roll(is_first, -1)]
    # The next scrape, in which the container is absent, may come slightly early.
    length = last["t1"] - last["t0"]
    ends = pd.DataFrame({"pod": last["pod"], "t0": last["t1"] - length // 10 + (length == 0), name: last[name]})
    later = windows[["pod", "t0"]].assign(window=np.arange(len(windows))).sort_values("t0")
    ends = pd.merge_asof(ends.sort_values("t0"), later, on="t0", by="pod", direction="forward").dropna()
    ended = ends["window"].to_numpy(np.int64)
    change -= np.bincount(ended, ends[name], len(windows))
    running -= np.bincount(ended, minlength=len(windows))
    sums = pd.DataFrame({"value": change, "running": running}).groupby(windows["pod"]).cumsum()
    return np.where(sums["running"] > 0, sums["value"].round(6).clip(lower=0), np.nan)


def _within_lives(jobs: JobRows, windows: pd.DataFrame, notes: list[WarningRecord]) -> pd.DataFrame:
    """Drop the windows in which a pod did not run. A job's first window then begins at its recorded start."""
    row = jobs.row[windows["pod"].to_numpy()]
    begin = np.where(jobs.is_service, 0, jobs.begin())[row]
    end = np.where(jobs.ended, jobs.end, jobs.begin() + jobs.known_run())[row]
    t0, t1 = windows["t0"].to_numpy(), windows["t1"].to_numpy()
    is_early = (t1 <= begin) & (t0 < begin)
    is_late = (t0 > end) & jobs.has_run[row]
    # Without a recorded start, a job may have waited for any time.
    is_outside = is_early | (is_late & (jobs.started | jobs.ended | jobs.is_service)[row])
    if is_outside.any():
        text = (
            f"usage: {is_outside.sum():,} of {len(windows):,} samples are left out, since their pods did not run then"
        )
        rank = Rank.NOTE
        if is_outside.mean() > _MAX_OUTSIDE and jobs.clock.strict:
            text += "; check the unit and zone of their times or, if these count from a pod's start, give "
            text += "--column usage.offset=COLUMN"
            rank = Rank.DECISIVE
        notes.append(WarningRecord("unmatched-usage", text, "usage", rank))
        windows = windows[~is_outside]
        row = row[~is_outside]
        begin = begin[~is_outside]
    is_moved = (
        _begins_run(windows["pod"].to_numpy(), windows["container"].to_numpy()) & (jobs.started & ~jobs.is_service)[row]
    )
    t0 = np.where(is_moved, begin, np.maximum(windows["t0"], begin))
    return windows.assign(t0=t0, t1=np.maximum(windows["t1"], t0))


def _long_gaps(windows: pd.DataFrame) -> list[WarningRecord]:
    """Warn if much of the time is in gaps of over an hour and several steps, through which the last value holds."""
    is_later = ~_begins_run(windows["pod"].to_numpy(), windows["container"].to_numpy())
    steps_us = np.diff(windows["t0"].to_numpy())[is_later[1:]]
    if not len(steps_us):
        return []
    gaps_us = steps_us[steps_us > max(US_PER_HOUR, 3 * np.median(steps_us))]
    if gaps_us.sum() <= _MAX_UNSAMPLED * steps_us.sum():
        return []
    share = gaps_us.sum() / steps_us.sum()
    text = (
        f"usage: {share:.0%} of the time has no samples, in gaps of up to {gaps_us.max() / US_PER_HOUR:.3g} h, "
        "so peaks and risks may be missed; export a period without gaps"
    )
    return [WarningRecord("usage-gaps", text, "usage", Rank.DECISIVE)]


def _summary(windows: pd.DataFrame, n_pods: int) -> WarningRecord:
    counts = np.bincount(windows["pod"], minlength=n_pods)
    facts = []
    if (counts > 1).any():
        facts.append(f"{counts[counts > 1].sum():,} samples of {nouns.count(int((counts > 1).sum()), 'pod', ',')}")
    if single := int((counts == 1).sum()):
        facts.append(
            f"only one value, such as a mean, for {nouns.count(single, 'pod', ',')}, whose usage is thus constant"
        )
    if lacking := int((counts == 0).sum()):
        facts.append(f"none for {nouns.count(lacking, 'pod', ',')}, whose requests count as usage")
    measured = {USED[name] for name in USED if name in windows and windows[name].notna().any()}
    facts += [f"{resource} is not measured" for resource in ("cpu", "memory") if resource not in measured]
    return WarningRecord("usage", f"usage: {'; '.join(facts)}", "usage", Rank.NOTE)
