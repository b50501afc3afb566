"""Read the Azure Functions traces: calls per minute (2019), or the end and duration of each call (2021).

A day of 2019 is three files: call counts, duration percentiles, and memory per application. Each call's time within
its minute and its duration are drawn with :data:`SEED`, and marked as synthesised.

- Calls count in the minute in which they ended. Durations are in milliseconds and exclude cold starts.
- Memory is missing for the last two days, and CPU throughout.
- A day has about 900 million calls. Beyond :data:`MOST` they are sampled evenly, and the rest count as dropped.
"""

from __future__ import annotations

from pathlib import Path
from typing import Any

import numpy as np
import pandas as pd

from ksched.errors import InputError
from ksched.traces.formats import found_files
from ksched.traces.formats.fields import KEY, LEFT_OUT, Fields, RawFiles, left_out
from ksched.traces.formats.raw_files import file_format, marked, stem
from ksched.traces.jobs import from_jobs
from ksched.traces.rows import TableRows, read_csv
from ksched.traces.schema import Quality
from ksched.traces.trace import Array, Trace

SEED = 2019
MOST = 1_000_000
MINUTES = [str(minute) for minute in range(1, 1441)]
PERCENTILES = (0, 1, 25, 50, 75, 99, 100)
CALLS = Fields("the calls of 2021", {"app": "tenant", "func": "app", "end_timestamp": "submit", "duration": "run"})
COUNTS = Fields("invocations", {
    "HashOwner": "user", "HashApp": "tenant", "HashFunction": "app", "Trigger": LEFT_OUT, "1 to 1440": "submit",
})  # fmt: skip
DURATIONS = Fields("durations", {
    "HashApp": KEY, "HashFunction": KEY, **left_out("HashOwner", "Average", "Count", "Minimum", "Maximum"),
    **{f"percentile_Average_{part}": "run" for part in PERCENTILES},
})  # fmt: skip
MEMORY = Fields("memory", {
    "HashApp": KEY, "AverageAllocatedMb": "memory", **left_out("HashOwner", "SampleCount", "AverageAllocatedMb_pct*"),
})  # fmt: skip


def _variants(data: Path) -> dict[str, Path]:
    if data.is_file():
        return {stem(data): data}
    return {
        stem(path): path for path in found_files(data, "invocations*.csv*", "Azure*2021*.csv*", "AzureFunctions*.txt")
    }


def _read(path: Path, variant: str) -> Trace:
    rows = read_csv(path, (), usual={"hashapp", "hashfunction", "app", "func", "end_timestamp", "duration"})
    files = RawFiles(__name__)
    if "end_timestamp" in rows:
        files.add(path, CALLS, rows.names.values())
        return _single_calls(files, rows, variant)
    files.add(path, COUNTS, ["1 to 1440" if name in MINUTES else name for name in rows.names.values()])
    return _counted_calls(files, rows, path, variant)


def _functions(apps: pd.Series[Any], names: pd.Series[Any]) -> pd.Series[Any]:
    """Tell functions apart, whose names are unique only within an application."""
    is_shared = apps.groupby(names).transform("nunique") > 1
    return names.mask(is_shared, apps[is_shared] + "-" + names[is_shared])


def _single_calls(files: RawFiles, rows: TableRows, variant: str) -> Trace:
    if "duration" not in rows:
        raise InputError("column duration is missing", where=rows.where, hint=f"expected {','.join(CALLS.used)}")
    end, seconds = rows.numbers("end_timestamp"), rows.numbers("duration")
    jobs = pd.DataFrame(
        {
            "submit": end - seconds,
            "run": seconds,
            "app": _functions(rows.text("app").to_pandas(), rows.text("func").to_pandas()),
            "tenant": rows.text("app").to_pandas(),
        }
    )
    manifest = {
        "source": "Azure Functions trace 2021",
        "citation": "Zhang et al., Faster and Cheaper Serverless Computing on Harvested Resources, SOSP 2021",
        "changes": {"submitted when started: the end less the duration": len(jobs)},
        "licence": "CC BY 4.0",
        **files.facts(),
    }
    return from_jobs(jobs, name=variant, drop_faulty=True, manifest=manifest)


def _counted_calls(files: RawFiles, rows: TableRows, path: Path, variant: str) -> Trace:
    if not any(minute in rows for minute in MINUTES):
        hint = "expected the columns 1 to 1440, or end_timestamp and duration"
        raise InputError("has no calls of functions", where=str(path), hint=hint)
    rng = np.random.default_rng(SEED)
    functions = pd.DataFrame({name: rows.text(name).to_pandas() for name in ("HashOwner", "HashApp", "HashFunction")})
    calls = np.column_stack([np.nan_to_num(rows.numbers(minute)) for minute in MINUTES if minute in rows]).astype(int)
    functions = functions.merge(_durations(files, path), on=["HashApp", "HashFunction"], how="left")
    unknown = functions["p50"].isna().to_numpy()
    drops = {"calls of functions without a duration": int(calls[unknown].sum())}
    calls[unknown] = 0
    total = int(calls.sum())
    if total > MOST:
        calls = rng.binomial(calls, MOST / total)
        drops[f"calls, so that about {MOST:,} are left"] = total - int(calls.sum())
    function, minute = (np.repeat(places, calls[calls > 0]) for places in np.nonzero(calls))
    if not len(function):
        raise InputError("no call with a known duration", where=str(path))
    jobs = pd.DataFrame(
        {
            "submit": (minute + rng.random(len(minute))) * 60,
            "run": _drawn(functions[[f"p{part}" for part in PERCENTILES]].to_numpy()[function], rng) / 1000,
            "app": _functions(functions["HashApp"], functions["HashFunction"]).to_numpy()[function],
            "user": functions["HashOwner"].to_numpy()[function],
            "tenant": functions["HashApp"].to_numpy()[function],
        }
    )
    for file in _beside(path, MEMORY.file):
        sizes = files.rows(file, MEMORY)
        memory = pd.Series(sizes.numbers("AverageAllocatedMb")).groupby(sizes.text("HashApp").to_pandas()).mean()
        jobs["memory"] = jobs["tenant"].map(memory)
    manifest = {
        "source": "Azure Functions trace 2019",
        "citation": "Shahrad et al., Serverless in the Wild, USENIX ATC 2020",
        "drops": drops,
        "changes": {f"synthesised: moments and durations drawn with seed {SEED}": len(jobs)},
        "licence": "CC BY 4.0",
        **files.facts(),
    }
    jobs = jobs.sort_values("submit", kind="stable")
    trace = from_jobs(jobs, name=variant, units={"memory": "MiB"}, drop_faulty=True, manifest=manifest)
    return marked(trace, Quality.SYNTHESISED)


def _beside(path: Path, kind: str) -> list[Path]:
    """Find the same day's file of another kind, by a suffix such as ``.anon.d01.csv``."""
    day = path.name.partition(".")[2]
    return [other for other in sorted(path.parent.glob(f"*{kind}*")) if other.name.partition(".")[2] == day][:1]


def _durations(files: RawFiles, path: Path) -> pd.DataFrame:
    """Read the percentiles of each function's durations, in milliseconds."""
    found = _beside(path, DURATIONS.file)
    if not found:
        raise InputError("the day's function_durations_percentiles file is not in the same folder", where=str(path))
    names = [f"percentile_Average_{part}" for part in PERCENTILES]
    rows = files.rows(found[0], DURATIONS)
    table = {name: rows.text(name).to_pandas() for name in ("HashApp", "HashFunction")}
    table |= {f"p{part}": rows.numbers(name) for part, name in zip(PERCENTILES, names, strict=True)}
    return pd.DataFrame(table).drop_duplicates(["HashApp", "HashFunction"])


def _drawn(percentiles: Array, rng: np.random.Generator) -> Array:
    """Draw one value per row of percentiles, interpolating between neighbours."""
    at = rng.random(len(percentiles)) * 100
    above = np.clip(np.searchsorted(PERCENTILES, at, side="right"), 1, len(PERCENTILES) - 1)
    low, high = np.array(PERCENTILES)[above - 1], np.array(PERCENTILES)[above]
    rows = np.arange(len(percentiles))
    low_value, high_value = percentiles[rows, above - 1], percentiles[rows, above]
    return np.asarray(low_value + (high_value - low_value) * (at - low) / (high - low))


FORMAT = file_format(
    "azure-functions",
    "Azure Functions traces 2019 and 2021",
    _variants,
    _read,
    files="invocations*.csv, AzureFunctions*.txt",
    missing="there is no {}",
    hint="expected invocations_per_function_*.csv",
)
