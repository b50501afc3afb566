"""Fit generator settings to a trace, and validate them on a held-out part.

Jobs are classified by kind (services, jobs with and without GPUs) and run time, which preserves the correlation of
size and run time. Arrivals get a daily cycle, user sessions and slow rate changes. Weekdays, dependencies and
constraints other than GPU models are not fitted, and unfinished jobs count as killed.
"""

from __future__ import annotations

import math
import re
from collections.abc import Iterator
from itertools import pairwise
from typing import NamedTuple

import numpy as np
import pandas as pd
from scipy.optimize import brentq
from scipy.stats import ks_2samp

from ksched.errors import InputError
from ksched.traces.analysis.load import RESOURCES, capacities, offered_load
from ksched.traces.analysis.measures import DAY_S, HOUR_S, Jobs, dispersion, jobs, measures
from ksched.traces.check.empty_nodes import empty_cluster
from ksched.traces.generate import WINDOW_S, generate
from ksched.traces.generator_config import GeneratorConfig, Pool, Replicas, Shape, WorkClass
from ksched.traces.times import services
from ksched.traces.trace import Array, Trace, column, valid, workload_rows

TRAINING_SHARE = 2 / 3
"""The share of the jobs used for fitting. The later ones are held out."""
MIN_JOBS_PER_SPLIT = 30
BANDS = (0, 0.1, 0.2, 0.3, 0.4, 0.5, 0.6, 0.7, 0.8, 0.9, 0.95, 0.98, 1)
"""The run time quantiles that separate classes."""
MAX_ATOMS = 40
MAX_TEMPLATES = 20_000
FLURRY_S = 60
"""The longest gap between the jobs of one user session."""
UNKNOWN_GIB = 1024
MIN_POSITIVE = 0.001
MAX_RATE_TRIALS = 8
RATE_TOLERANCE = 0.03
MAX_LOAD = 10.0
"""The highest load that the generator accepts."""
OTHER_SEEDS = 2
FEW_PODS = 1000
MAX_PODS = 200_000
"""The number of pods generated to calibrate the load."""


class Difference(NamedTuple):
    """One statistic of the fitted part, the held-out part and the generated jobs."""

    measure: str
    fitted: float
    held_out: float
    generated: float

    @property
    def off(self) -> float:
        """The relative error of the generated value."""
        return self.generated / self.held_out - 1 if self.held_out else float("nan")


class Fit(NamedTuple):
    """The fitted ``settings``. Each of the Kolmogorov-Smirnov ``distances`` comes with that between the trace's two
    parts."""

    settings: GeneratorConfig
    differences: list[Difference]
    distances: dict[str, tuple[float, float]]


def fit(trace: Trace, *, seed: int = 0) -> Fit:
    """Fit settings to the first two thirds of the jobs, and compare them with the rest."""
    if trace.manifest.time_quality == "none":
        raise InputError("the trace has no times to fit", where=trace.where)
    every = jobs(trace)
    cut = round(len(every.submit) * TRAINING_SHARE)
    usable = _feasible(trace) & (every.run > 0)
    seen, rest = np.flatnonzero(usable[:cut]), np.flatnonzero(usable[cut:]) + cut
    if min(len(seen), len(rest)) < MIN_JOBS_PER_SPLIT:
        raise InputError(
            f"a fit needs {3 * MIN_JOBS_PER_SPLIT} jobs with a run time that fit a node", where=trace.where
        )
    first, last = every.among(seen), every.among(rest)
    settings = _at_rate(_settings(trace, seen, first, seed), first)
    made = jobs(generate(settings))
    figures = [_figures(of) for of in (first, last, made)]
    differences = [Difference(name, *(figure[name] for figure in figures)) for name in figures[0]]
    distances = {
        name: (
            float(ks_2samp(getattr(made, part), getattr(last, part)).statistic),
            float(ks_2samp(getattr(first, part), getattr(last, part)).statistic),
        )
        for name, part in (("run time", "run"), (f"size ({every.unit})", "size"))
    }
    return Fit(settings, differences, distances)


def _figures(of: Jobs) -> dict[str, float]:
    found = measures(of)
    for name, window in (("dispersion index, 10 min", 600), ("dispersion index, 1 day", DAY_S)):
        found[name] = dispersion(of.submit, window)
    return {name: value for name, value in found.items() if name not in ("jobs", "span (h)", "users")}


def _feasible(trace: Trace) -> Array:
    """Mark the workloads whose first pod fits some node."""
    cluster = empty_cluster(trace)
    takes = np.asarray(cluster.takes.any(axis=1))
    return takes[cluster.shapes.code[_first_pods(trace)]]


def _first_pods(trace: Trace) -> Array:
    """Return the row of each workload's first pod; an arbitrary row if it has none."""
    row = workload_rows(trace)
    first = np.zeros(trace.workloads.num_rows, dtype=np.int64)
    first[row[::-1]] = np.arange(len(row))[::-1]
    return first


def _at_rate(settings: GeneratorConfig, seen: Jobs) -> GeneratorConfig:
    """Set the load so that the arrival rate matches that of ``seen``."""
    wanted = _rate(seen)
    ((resource, load),) = settings.load.items()
    trial = settings.model_copy(update={"pods": min(settings.pods, MAX_PODS)})
    tried: list[tuple[float, float]] = []
    for _ in range(MAX_RATE_TRIALS):
        load = min(load, MAX_LOAD)
        try:
            rate = _rate(jobs(generate(trial.model_copy(update={"load": {resource: load}}))))
        except InputError:  # a single job exceeds that load
            load *= 2
            continue
        tried.append((abs(math.log(rate / wanted)), load))
        if tried[-1][0] < RATE_TOLERANCE:
            break
        load *= math.sqrt(wanted / rate)  # with few pods the rate grows faster than the load
    load = min(tried)[1] if tried else MAX_LOAD
    for other in range(1, OTHER_SEEDS + 1) if trial.pods <= FEW_PODS else ():
        load = _reachable(trial.model_copy(update={"seed": settings.seed + other}), resource, load)
    return settings.model_copy(update={"load": {resource: load}})


def _reachable(settings: GeneratorConfig, resource: str, load: float) -> float:
    """Raise the load until no single session exceeds it, since another seed may draw a larger one."""
    while load < MAX_LOAD:
        try:
            generate(settings.model_copy(update={"load": {resource: load}}))
        except InputError:
            load = min(load * 1.25, MAX_LOAD)
        else:
            break
    return load


def _rate(of: Jobs) -> float:
    return len(of.submit) / max(float(of.submit.max() - of.submit.min()), 1.0)


# ----------------------------------------------------------------------------------------------------- settings


def _settings(trace: Trace, rows: Array, seen: Jobs, seed: int) -> GeneratorConfig:
    classes = _classes(trace, rows, seen)
    peaks = {}
    among = np.isin(workload_rows(trace), rows)
    capacity = capacities(trace)
    curves = offered_load(trace, among)
    for resource in RESOURCES:
        if capacity[resource] and curves[resource].peak:
            peaks[resource] = curves[resource].peak / capacity[resource]
    if not peaks:
        raise InputError("no pod requests a resource that a node has", where=trace.where)
    scarce = max(peaks, key=lambda resource: peaks[resource])
    users = pd.Series(seen.user).dropna().value_counts().to_numpy()
    burst, gap = _flurries(seen)
    number = max(len(users), 1)
    return GeneratorConfig(
        name=re.sub(r"[^A-Za-z0-9_.-]+", "-", f"like-{trace.name}"),
        seed=seed,
        pods=int(seen.pods.sum()),
        load={scarce: min(peaks[scarce], MAX_LOAD)},
        zones=(),
        users=number,
        user_zipf=_zipf(users),
        templates_per_user=max(min(MAX_TEMPLATES // (number * len(classes)), 50), 1),
        template_sigma_share=0.0,
        session_gap_s=gap,
        pools=_pools(trace),
        classes=tuple(c.model_copy(update={"burst": burst}) for c in classes),
        **_waves(seen, burst),
    )


def _pools(trace: Trace) -> tuple[Pool, ...]:
    nodes = trace.nodes
    frame = pd.DataFrame(
        {
            "cpu": np.maximum(column(nodes, "cpu_milli") / 1000, MIN_POSITIVE),
            "memory_gib": np.where(valid(nodes, "memory_b"), column(nodes, "memory_b") / 2**30, UNKNOWN_GIB),
            "gpus": column(nodes, "gpu_count"),
            "gpu_model": [model or "" for model in nodes.column("gpu_model").to_pylist()],
            "count": column(nodes, "count"),
        }
    )
    kinds = frame.groupby(["cpu", "memory_gib", "gpus", "gpu_model"], sort=False)["count"].sum().reset_index()
    pools = []
    for i, kind in enumerate(kinds.to_dict("records")):
        model = (kind["gpu_model"] or "gpu") if kind["gpus"] else None
        name = re.sub(r"[^a-z0-9]+", "-", (model or "cpu").lower()).strip("-") or "gpu"
        memory = max(kind["memory_gib"], MIN_POSITIVE)
        own = {"count": int(kind["count"]), "cpu": kind["cpu"], "memory_gib": memory, "gpus": int(kind["gpus"])}
        pools.append(Pool(name=f"{name}-{i}", gpu_model=model, **own))
    return tuple(pools)


def _classes(trace: Trace, rows: Array, seen: Jobs) -> list[WorkClass]:
    pods, workloads = trace.pods, trace.workloads
    first = _first_pods(trace)[rows]
    gpus = column(pods, "gpu_count")[first]
    service = services(trace)[rows]
    shape = np.stack([
        gpus, np.where(gpus > 0, column(pods, "gpu_milli")[first], 1000),
        np.maximum(np.round(column(pods, "cpu_milli")[first] / 1000, 3), MIN_POSITIVE),
        np.maximum(np.round(column(pods, "memory_b")[first] / 2**30, 3), MIN_POSITIVE),
    ], axis=1)  # fmt: skip
    gang = column(workloads, "gang_min")[rows] > 1
    bound = valid(pods, "gpu_models")[first]
    ended = np.array([state in (None, "finish", "running", "pending") for state in seen.state])
    classes = []
    for name, kind in (("service", service), ("gpu", ~service & (gpus > 0)), ("cpu", ~service & (gpus == 0))):
        members = np.flatnonzero(kind)
        members = members[np.argsort(seen.run[members], kind="stable")]
        edges = np.unique(np.round(np.array(BANDS) * len(members)).astype(int))
        for number, (begin, end) in enumerate(pairwise(edges.tolist())):
            band = members[begin:end]
            logs = np.log(seen.run[band])
            several = band[seen.pods[band] > 1]
            classes.append(
                WorkClass(
                    name=f"{name}-{number}",
                    kind="service" if name == "service" else "job",
                    weight=len(band) / len(rows),
                    shapes=_shapes(shape[band]),
                    replicas=_replicas(seen.pods[band]),
                    gang=bool(len(several) and gang[several].mean() > 0.5),
                    median_s=_short(float(np.exp(np.median(logs)))),
                    sigma=_short(max(float(logs.std()), MIN_POSITIVE)),
                    tail_quantile=0.999,
                    tail_alpha=10,
                    longest_s=_short(float(np.exp(logs.max())) * 1.001),
                    size_correlation=0,
                    model_constraint=_short(float(bound[band].mean())) if name == "gpu" else 0,
                    killed=0 if name == "service" else _short(1 - float(ended[band].mean())),
                )
            )
    return classes


def _atoms(rows: Array) -> Iterator[tuple[Array, int]]:
    """Count the distinct rows, reduced to :data:`MAX_ATOMS` quantiles if there are more."""
    if len(np.unique(rows, axis=0)) > MAX_ATOMS:
        ordered = rows[np.lexsort(rows.T[::-1])]
        rows = ordered[((np.arange(MAX_ATOMS) + 0.5) * len(rows) / MAX_ATOMS).astype(int)]
    return zip(*np.unique(rows, axis=0, return_counts=True), strict=True)


def _shapes(rows: Array) -> tuple[Shape, ...]:
    return tuple(
        Shape(cpu=float(cpu), memory_gib=float(memory), gpus=int(gpus), gpu_milli=int(milli), weight=int(count))
        for (gpus, milli, cpu, memory), count in _atoms(rows)
    )


def _replicas(pods: Array) -> tuple[Replicas, ...]:
    return tuple(Replicas(pods=int(n), weight=int(count)) for (n,), count in _atoms(np.maximum(pods, 1)[:, None]))


def _short(value: float) -> float:
    return float(f"{value:.4g}")


# ----------------------------------------------------------------------------------------------------- arrivals


def _zipf(users: Array) -> float:
    """Fit the Zipf exponent to the share of the busiest user."""
    if len(users) < 2:
        return 0.0
    ranks = np.arange(1, len(users) + 1.0)
    top = users[0] / users.sum()
    return _short(float(brentq(lambda s: 1 / (ranks**-s).sum() - top, 0, 20))) if top * len(users) > 1 else 0.0


def _flurries(seen: Jobs) -> tuple[float, float]:
    """Estimate the jobs per session, and the seconds between them."""
    owner = pd.factorize(pd.Series(seen.user))[0]
    order = np.lexsort((seen.submit, owner))
    gaps = np.diff(seen.submit[order])
    inside = gaps[(np.diff(owner[order]) == 0) & (gaps <= (FLURRY_S if owner.max() > 0 else 1))]
    return _short(len(order) / (len(order) - len(inside))), _short(
        max(float(inside.mean()), MIN_POSITIVE) if len(inside) else 1.0
    )


def _waves(seen: Jobs, burst: float) -> dict[str, float]:
    """Estimate the daily cycle (the first harmonic), and the size and duration of slower rate changes."""
    clock = (seen.clock or 0) + float(seen.submit.min())
    waves = {"start_hour": _short(clock % DAY_S / HOUR_S)}
    swing = 0.0
    if seen.submit.max() - seen.submit.min() >= 2 * DAY_S:
        first = np.fft.rfft(seen.hours() / 24)[1]
        swing = min(2 * abs(first), 0.95)
        waves["peak_hour"] = _short((-np.angle(first) / (2 * math.pi) * 24 + 0.5) % 24)
    waves["trough"] = _short((1 - swing) / (1 + swing))
    window = HOUR_S if "peak_hour" in waves else WINDOW_S
    counts = np.bincount(((seen.submit - seen.submit.min()) // window).astype(int)).astype(float)
    if len(counts) < 4:
        return waves | {"burst_sigma": 0.0}
    mean = counts.mean()
    spread = (counts.var() / mean - (2 * burst - 1)) / mean - swing**2 / 2
    centred = counts - mean
    memory = float((centred[1:] * centred[:-1]).sum() / max((centred**2).sum(), 1e-9))
    return waves | {
        "burst_sigma": _short(math.sqrt(math.log1p(max(spread, 0.0)))),
        "burst_correlation": _short(min(max(memory, 0.0) ** (WINDOW_S / window), 0.99)),
    }
