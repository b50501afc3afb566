"""A worker's input and output for one run. Both are small and picklable: tables never cross processes."""

from __future__ import annotations

import json
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field, replace
from functools import cached_property
from pathlib import Path
from typing import Any, Literal, NamedTuple

import pyarrow as pa

from ksched.common.warning_record import Rank, WarningRecord
from ksched.framework import SchedulerConfiguration, load_configuration
from ksched.runs.recording.columns import TableFile

Progress = Callable[[int, int], None]
"""Called periodically with (arrivals handled, total arrivals)."""


@dataclass(frozen=True)
class SchedulerSource:
    """A KubeSchedulerConfiguration mapping, the folder its plugin files are relative to, its name in errors, and the
    version of Kubernetes it is for."""

    data: dict[str, Any]
    base: Path
    where: str
    kubernetes: str | None = None

    def load(self) -> SchedulerConfiguration:
        """Load the configuration; raise InputError if it is invalid."""
        return load_configuration(self.data, base=self.base, where=self.where, kubernetes=self.kubernetes)

    def load_for_run(self) -> SchedulerConfiguration:
        """Load the configuration, or reuse that of an earlier run if it has only built-in plugins."""
        key = repr(self)
        if key in _built_in:
            return _built_in[key]
        loaded = self.load()
        # The user's code and files may change, and each run has its own copy of them.
        is_built_in = all(record.is_shipped for record in loaded.declarations)
        if is_built_in and not loaded.file_hashes() and not loaded.profiles[0].extenders:
            if len(_built_in) == _MAX_CONFIGURATIONS:
                _built_in.clear()
            _built_in[key] = loaded
        return loaded


_MAX_CONFIGURATIONS = 256
_built_in: dict[str, SchedulerConfiguration] = {}
"""The configurations that have only built-in plugins, by their source."""


class ExternalScheduler(NamedTuple):
    """A scheduler that runs as a program of its own. ``sha256`` has the hashes of the files that its command names."""

    command: list[str]
    configuration: dict[str, Any]
    sha256: list[str]
    skip_after_ns: int
    timeout_ns: int


class TraceWindow(NamedTuple):
    """The part of an edited trace that a run replays, and the content hash of the whole."""

    begin_us: int
    end_us: int | None
    whole_hash: str
    keeps_times: bool = False


@dataclass(frozen=True)
class RunSpec:
    """One run: its identity, the labels it has in the experiment, and the sources a worker loads it from."""

    run_id: str
    seed: int
    axes: dict[str, str]
    """Axis -> value name, without the axes that make no difference to this run."""
    config: dict[str, Any]
    """Canonical configuration, defaults filled in: policy, replay, cluster."""
    trace: dict[str, Any]
    """name, content_hash and mode of the trace."""
    trace_source: str = ""
    """Argument of ksched.traces.replicates.build_trace."""
    trace_edits: str = ""
    """TraceEdits as JSON, or "" for none."""
    data: Path | None = None
    """Directory of external traces."""
    scheduler: SchedulerSource | None = None
    strategies: dict[str, str] = field(default_factory=dict)
    """The descheduler's plugins: name -> where the class is."""
    plugin_hashes: dict[str, str] = field(default_factory=dict)
    """Plugin or container runtime -> source hash used in the run id."""
    experiment_folder: Path | None = None
    """Base directory of files named in the cluster options."""
    ksched: dict[str, str] = field(default_factory=dict)
    """The ksched version and source hash used in the run id."""
    folder: Path | None = None
    """Directory that long tables are streamed to; None keeps them in memory."""
    trace_window: TraceWindow | None = None
    uncached: tuple[str, ...] = ()
    """The plugins that are to run without the cache although they declare ``node_local``."""
    keeps_starts: bool = False
    """Whether ksched asks again for the starts that it dropped, because the job policy does not."""
    pods: int = field(default=0, compare=False)
    """About how many pods are replayed, from which the run's time is estimated."""

    @property
    def external(self) -> ExternalScheduler | None:
        """The policy, if it is an external scheduler. ``scheduler`` is then a passive one with the default profile."""
        stored = self.config.get("policy", {}).get("external")
        return None if stored is None else ExternalScheduler(**stored)

    @property
    def decisions(self) -> str:
        """Its value of ``replay.decisions``."""
        return decisions_of(self.config)

    def recording(self, decisions: str) -> RunSpec:
        """Return the same run with another value of ``replay.decisions``."""
        return replace(self, config={**self.config, "replay": {**self.config["replay"], "decisions": decisions}})

    @cached_property
    def group(self) -> str:
        """Equal for runs with the same arrivals: trace, replay and seed. No part of the identity."""
        return json.dumps([self.trace, self.config.get("replay"), self.seed], sort_keys=True)


def decisions_of(config: Mapping[str, Any]) -> str:
    """Return which decisions a run records. Releases up to 0.17 left out the value ``counted``."""
    return str(config.get("replay", {}).get("decisions", "counted"))


@dataclass(frozen=True)
class RunOutput:
    """The result tables of a simulation and its metadata for run.json."""

    tables: Mapping[str, pa.Table | TableFile]
    t_end_us: int
    pending_time_meaningful: bool
    notes: tuple[str, ...] = ()
    """Notes on the method of the run."""
    records: tuple[WarningRecord, ...] = ()
    """Warnings about results that may mislead, and the notes that code looks for."""
    timing: Mapping[str, Any] = field(default_factory=dict)
    path: Literal["direct", "full"] = "full"
    """Whether the run took the direct path or the full model."""
    path_reason: str = ""
    uncached: tuple[str, ...] = ()
    """The plugins whose ``node_local`` proved false."""
    attempts: int = 0
    """The number of scheduling attempts, with or without a row in ``decisions``."""
    keeps_starts: bool = False
    """Whether the run was repeated with :attr:`RunSpec.keeps_starts`."""
    disclosures: Mapping[str, Any] = field(default_factory=dict)
    """The keys of run.json that tell of the policy's advantages (:mod:`ksched.runs.disclosures`)."""

    @property
    def warnings(self) -> tuple[str, ...]:
        """The text of each warning."""
        return tuple(record.message for record in self.records if record.rank > Rank.NOTE)


Simulate = Callable[[RunSpec, Progress], RunOutput]


@dataclass(frozen=True)
class RunOutcome:
    """The final status of a run. "busy": another process holds its claim; "lost": the process that computed it died."""

    run_id: str
    status: Literal["done", "failed", "kept", "busy", "lost"]
    message: str = ""
    seconds: float = 0.0
    warnings: tuple[WarningRecord, ...] = ()
