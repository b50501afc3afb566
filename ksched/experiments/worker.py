"""Claim, simulate and commit one run. Imports no chart and no statistics library."""

from __future__ import annotations

import sys
import time
import traceback
from collections.abc import Callable
from dataclasses import asdict, dataclass, replace
from functools import partial
from typing import Any

from ksched.common.plugin_warnings import is_about_plugin
from ksched.common.result_directory.layout import SCHEMA_VERSION
from ksched.common.stored_notes import run_warnings
from ksched.common.warning_record import Rank
from ksched.errors import InputError, KschedError
from ksched.experiments.identity import installed_ksched
from ksched.experiments.reuse import current_state, require_current_files, used_facts
from ksched.experiments.store import Claimed, ResultStore, pretty_json
from ksched.experiments.worker_process import release_memory
from ksched.framework.configure.import_state import interpreter_lock
from ksched.framework.configure.used_files import UsedFiles
from ksched.runs.run_spec import Progress, RunOutcome, RunOutput, RunSpec, Simulate

try:
    import resource
except ImportError:  # Windows
    resource = None  # type: ignore[assignment]


OnProgress = Callable[[str, int, int], None]
"""Called with the run id, the arrivals handled and the total number of arrivals."""


@dataclass(frozen=True)
class Task:
    """A run and the store for its result. Small and picklable."""

    spec: RunSpec
    store: ResultStore
    simulate: Simulate

    def __call__(self, on_progress: OnProgress) -> RunOutcome:
        """Execute the run unless it is finished.

        A failed simulation is recorded. An error in writing the result is raised.
        """
        spec, store = self.spec, self.store
        try:
            with store.claim(spec.run_id):
                if current_state(spec, store) == "done":
                    return kept_outcome(spec, store)
                store.discard(spec.run_id)
                return _run(spec, store, self.simulate, partial(on_progress, spec.run_id))
        except Claimed:
            return RunOutcome(spec.run_id, "busy")


def kept_outcome(spec: RunSpec, store: ResultStore) -> RunOutcome:
    """Return the outcome of a run that is reused, with its warnings about plugins: the mistakes are still there."""
    warnings = run_warnings(store.facts(spec.run_id))
    return RunOutcome(spec.run_id, "kept", warnings=tuple(filter(is_about_plugin, warnings)))


def at_most_every(seconds: float, on_progress: OnProgress) -> OnProgress:
    """Throttle ``on_progress``, always passing on the first update and that of the last arrival."""
    last = float("-inf")
    reported = -1

    def progress(run_id: str, done: int, total: int) -> None:
        nonlocal last, reported
        now = time.monotonic()
        if now - last >= seconds or reported < done == total:
            reported = done
            last = now
            on_progress(run_id, done, total)

    return progress


def _run(spec: RunSpec, store: ResultStore, simulate: Simulate, progress: Progress) -> RunOutcome:
    wall, cpu = time.perf_counter(), time.process_time()
    spec = replace(spec, folder=store.new_folder(spec.run_id))
    used = UsedFiles()
    try:
        _check_same_ksched(spec)
        if spec.external is None:
            with interpreter_lock(), used:
                output = simulate(spec, progress)
        else:
            output = _simulate_external(spec, progress)
        require_current_files(used)
    except (Exception, SystemExit) as error:
        message = describe(error) + _pickle_hint(error)
        record_failure(spec, store, message, "".join(traceback.format_exception(error)))
        return RunOutcome(spec.run_id, "failed", message, time.perf_counter() - wall)
    wall, cpu = time.perf_counter() - wall, time.process_time() - cpu
    release_memory()  # before Parquet is written, which takes memory too
    store.commit(spec.run_id, _finished_facts(spec, output) | used_facts(spec, used), output.tables)
    store.write(store.timing_file(spec.run_id), pretty_json(_timing(output, wall, cpu)))
    release_memory()
    warnings = tuple(record for record in output.records if record.rank > Rank.NOTE)
    return RunOutcome(spec.run_id, "done", seconds=wall, warnings=warnings)


def _pickle_hint(error: BaseException) -> str:
    """Explain why a worker lacks a class of the caller's script."""
    cause = error.__cause__ or error
    if not isinstance(cause, AttributeError) or "module '__main__'" not in str(cause):
        return ""
    return (
        "\n  a worker has only those classes of a script that the policy refers to: "
        "use the class in the policy, or move it to a module and write its pickles again"
    )


def _simulate_external(spec: RunSpec, progress: Progress) -> RunOutput:
    from ksched.serve.external.run import simulate_external  # needs an extra

    return simulate_external(spec, progress)


def record_failure(spec: RunSpec, store: ResultStore, message: str, details: str) -> None:
    """Record a failed run, with its traceback or another explanation."""
    store.commit_failure(spec.run_id, {**_facts(spec), "status": "failed", "error": message}, details)


def _check_same_ksched(spec: RunSpec) -> None:
    """Check that this is the ksched version that planned the run, which its id depends on."""
    here = installed_ksched()
    if spec.ksched and spec.ksched["source"] != here["source"]:
        raise InputError(
            "ksched itself changed after the experiment was started, or this worker has another version of it "
            f"({here['version']}, planned with {spec.ksched['version']})",
            hint="start the experiment again, with the same ksched in all workers",
        )


def _facts(spec: RunSpec) -> dict[str, Any]:
    return {
        "run_id": spec.run_id,
        "schema_version": SCHEMA_VERSION,
        "axes": spec.axes,
        "seed": spec.seed,
        "trace": spec.trace,
        "config": spec.config,
        "plugins": spec.plugin_hashes,
        "ksched": spec.ksched,
    }


def _finished_facts(spec: RunSpec, output: RunOutput) -> dict[str, Any]:
    return {
        **_facts(spec),
        "status": "done",
        "t_end_us": output.t_end_us,
        "pending_time_meaningful": output.pending_time_meaningful,
        **({} if spec.external is None else {"reproducible": False}),
        "path": output.path,
        "path_reason": output.path_reason,
        **({"uncached_plugins": list(output.uncached)} if output.uncached else {}),
        **({"keeps_starts": True} if output.keeps_starts else {}),
        **({"attempts": output.attempts} if output.attempts else {}),
        **output.disclosures,
        "notes": list(output.notes),
        **({"warnings": list(output.warnings)} if output.warnings else {}),
        **({"records": [asdict(record) for record in output.records]} if output.records else {}),
        "counts": {name: table.num_rows for name, table in sorted(output.tables.items())},
    }


def _timing(output: RunOutput, wall: float, cpu: float) -> dict[str, Any]:
    return {
        "wall_s": round(wall, 4),
        "cpu_s": round(cpu, 4),
        "decisions_per_s": round(output.attempts / wall, 1) if wall > 0 else None,
        # High-water mark of the process, which may have done other runs before.
        "max_rss_kib": _peak_memory_kib(),
        **output.timing,
    }


def _peak_memory_kib() -> int | None:
    """Read the peak memory of this process. On Linux, ``ru_maxrss`` would include that of its parent at the fork."""
    try:
        with open("/proc/self/status", "rb") as status:
            return next(int(line.split()[1]) for line in status if line.startswith(b"VmHWM:"))
    except (OSError, StopIteration):
        unit = 1024 if sys.platform == "darwin" else 1  # macOS counts bytes, and other systems KiB
        return resource.getrusage(resource.RUSAGE_SELF).ru_maxrss // unit if resource else None


def describe(error: BaseException) -> str:
    """Format an error: a KschedError's message, otherwise its type, text and innermost frame."""
    if isinstance(error, KschedError):
        return str(error)
    frames = traceback.extract_tb(error.__traceback__)
    place = f" ({frames[-1].filename}:{frames[-1].lineno})" if frames else ""
    return f"{type(error).__name__}: {error}{place}"
