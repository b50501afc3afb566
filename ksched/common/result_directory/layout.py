"""Where things are in a result directory, and which of its runs are whole. Reading only; needs no other part of ksched.

::

    DIR/experiment.yaml  plan.json                  the experiment as last started: axes, cells, each cell's run
    DIR/runs/<run_id>/{run.json, *.parquet}         a finished run
    DIR/runs/<run_id>.failed/{run.json, traceback.txt}
    DIR/timing/<run_id>.json                        wall clock; no part of identity or of byte comparisons
    DIR/measurements.cache                          what the last report measured of each run; may be deleted
    DIR/summary.cache                               what the last report printed; may be deleted
    DIR/ksched-*.list                               lists of the files that ksched wrote (ksched.common.ownership)
    DIR/locks/<run_id>                              claims; the kernel drops the lock of a process that dies
    DIR/partial/                                    what is being written; what a dead process left means nothing
    DIR/tables/                                     all runs as one partitioned Parquet data set (links into runs/)
"""

from __future__ import annotations

import os
import re
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any, Literal, NamedTuple

from ksched.common import features
from ksched.common.files import read_json
from ksched.common.result_directory.migrations import migrated_facts

SCHEMA_VERSION = 1
"""Version of the result tables and of run.json. A change of a column's name, type or meaning raises it."""

TABLES = (
    "pods",
    "nodes",
    "decisions",
    "samples",
    "events",
    "jobs",
    "replicas",
    "fragmentation",
    "submitters",
    "recorded",
    "recorded_nodes",
    "recorded_usage",
    "never_ran",
    "plugin_values",
    "plugin_effects",
    *(table for feature in features.modules() for table in feature.TABLES),
)
OPTIONAL_TABLES = TABLES[TABLES.index("fragmentation") :]
"""A run has these only if its experiment uses what they describe."""
DECISION_TABLES = ("decisions", "events")
"""A run stores these only on request. Otherwise reading them simulates it again."""
INPUTS = "inputs"
ORIGIN = "origin.json"
"""Where the experiment file, its data and the directory itself were."""
POLICIES_FILE = "policies.json"
"""One-line policy descriptions (ksched.experiments.inspection.policy_ideas)."""
EXPORTS = ("load-curves",)
"""Files an experiment may ask for beside its results (ksched.report.export.load_curves)."""
RUN_COLUMNS = (
    "run_id",
    "status",
    "kubernetes",
    "n_pods",
    "n_decisions",
    "t_end_s",
    "wall_s",
    "cpu_s",
    "max_rss_mib",
    "error",
)
"""Columns beside the axes wherever runs are listed: no axis may be called so, but for ``kubernetes``, which says the
same as the column."""
WARMED_UP = "seed"
"""The kind of ``config["replicate"]`` that varies no workload, and only leaves a warm-up unmeasured."""
PLACED_AGAIN = "runs_placed_again"
"""The key of plan.json that lists, like ``runs``, the replays of some cells from an empty cluster."""
FOLLOW_UPS = "follow_ups"
"""Likewise for the runs that test what other runs have advised. Their cells have the further axis ``ROUND``."""
PANEL = "panel"
"""The key of plan.json with the ranking of the built-in policies from which the rival was chosen."""
PANEL_RUNS = "panel_runs"
"""Their runs, listed like ``runs``."""
ROUND = "follow-up"
CELL = "cell"
TABLE = "table"
"""The ``kind`` of a run's ``replicate`` if it replays one of several job tables."""
SEPARATE_PERIOD = "separate period"
"""The ``kind`` of a run's ``replicate`` under ``separate_periods``. The whole trace has the ``index`` 0."""
FAILED = ".failed"
RUN_ID_PATTERN = re.compile("[0-9a-f]{16}")
SCHEDULER_LOG = "scheduler.log"
"""The output of an external scheduler, in its run's folder."""
RUN_FILES = ("run.json", "traceback.txt", SCHEDULER_LOG, *(f"{table}.parquet" for table in TABLES))
"""What ksched may have written to a run's folder. Without the first, it is no run."""
State = Literal["done", "failed", "missing"]


class FollowUp(NamedTuple):
    """Asks for the baseline's run again, with further keys, on behalf of the cell with ``axes``."""

    axes: Mapping[str, str]
    label: str
    """Its value on the axis ``ROUND``."""
    policy: dict[str, Any]
    cluster: dict[str, Any] | None = None
    trace: dict[str, Any] | None = None


class ResultDirectory:
    """A directory of results. Holds nothing but the path; every method goes to the file system."""

    def __init__(self, root: Path) -> None:
        self.root = root.absolute()

    @property
    def runs(self) -> Path:
        """The folder of all runs."""
        return self.root / "runs"

    @property
    def partial(self) -> Path:
        """The folder of what is being written."""
        return self.root / "partial"

    @property
    def tables(self) -> Path:
        """The folder of the data set that spans all runs."""
        return self.root / "tables"

    @property
    def plan_file(self) -> Path:
        """The file that lists the cells and their runs."""
        return self.root / "plan.json"

    def run_folder(self, run_id: str) -> Path:
        """Where a finished run is, or will be."""
        return self.runs / run_id

    def failed_folder(self, run_id: str) -> Path:
        """Where the record of a failed run is."""
        return self.runs / f"{run_id}{FAILED}"

    def timing_file(self, run_id: str) -> Path:
        """Where a run's wall-clock figures are."""
        return self.root / "timing" / f"{run_id}.json"

    def lock_file(self, run_id: str) -> Path:
        """The file whose lock is the claim to a run."""
        return self.root / "locks" / run_id

    def plan(self) -> dict[str, Any]:
        """plan.json; {} when there is none."""
        return read_json(self.plan_file)

    def state(self, run_id: str) -> State:
        """Whether the run is finished and whole, failed, or neither."""
        folder = self.run_folder(run_id)
        files = read_json(folder / "run.json").get("files", {})
        # A power cut may leave a renamed folder with empty files; such a run is simply computed again.
        if files and all(_size(folder / name) == entry["bytes"] for name, entry in files.items()):
            return "done"
        return "failed" if is_run(self.failed_folder(run_id)) else "missing"

    def facts(self, run_id: str) -> dict[str, Any]:
        """run.json of a finished or failed run; {} when there is none."""
        return read_facts(self.run_folder(run_id)) or read_facts(self.failed_folder(run_id))

    def timing(self, run_id: str) -> dict[str, Any]:
        """Wall-clock figures of a run; {} when there are none."""
        return read_json(self.timing_file(run_id))

    def run_ids(self) -> Iterator[str]:
        """Every run that has a folder here, finished or failed, in the order of ids."""
        names = {folder.name.removesuffix(FAILED) for folder in self.runs.glob("*") if is_run(folder)}
        yield from sorted(names)

    def holds_results(self) -> bool:
        """Return whether the content shows that ksched, of any release, has stored results here."""
        if {"schema_version", "experiment"} <= self.plan().keys():
            return True
        return any("schema_version" in self.facts(run_id) for run_id in self.run_ids())


def is_run(folder: Path) -> bool:
    """Return whether a folder below ``runs`` holds a finished or failed run, and not only the user's files."""
    if not RUN_ID_PATTERN.fullmatch(folder.name.removesuffix(FAILED)):
        return False
    return bool(run_files(folder))


def run_files(folder: Path) -> list[str]:
    """Name the files of a run that a folder has, in the order of ``RUN_FILES``; none if it is no folder."""
    try:
        entries = set(os.listdir(folder))
    except (FileNotFoundError, NotADirectoryError):
        return []
    return [name for name in RUN_FILES if name in entries]


def kubernetes_of(facts: Mapping[str, Any]) -> str | None:
    """The version of Kubernetes a run was made for; None without its run.json."""
    config = facts.get("config")
    return None if config is None else str(config["cluster"]["kubernetes"])


def read_facts(folder: Path) -> dict[str, Any]:
    """Read the run.json in a run's folder, in today's form; {} when it is absent or torn."""
    return migrated_facts(read_json(folder / "run.json"))


def possible_places(file: Path, root: Path) -> list[Path]:
    """List where a file may be: where it was, or near the results in ``root`` if both were moved together.

    Files that exist come first, and of those the one that has kept most of its path.
    """
    tails = [Path(*file.parts[start:]) for start in range(1, len(file.parts))]
    nearby = [folder / tail for tail in tails for folder in root.resolve().parents[:2]]
    existing = filter(os.path.isfile, [file, *nearby])
    return list(dict.fromkeys([*existing, file]))


def _size(path: Path) -> int:
    try:
        return path.stat().st_size
    except OSError:
        return -1


def planned_ids(plan: Mapping[str, Any]) -> set[str]:
    """Return the IDs of all runs that a plan needs. Any other run of its directory is stale."""
    keys = ("runs", PLACED_AGAIN, FOLLOW_UPS, PANEL_RUNS)
    return {str(run["run_id"]) for key in keys for run in plan.get(key, ())}
