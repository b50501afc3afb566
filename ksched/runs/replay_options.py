"""The ``replay`` keys of a trace in an experiment file, and the replay they ask for."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Literal

from pydantic import Field, PositiveInt

from ksched.common.options import Options
from ksched.errors import InputError
from ksched.runs.estimates import Estimates, with_estimates
from ksched.sim.delays import Duration
from ksched.traces import Trace
from ksched.traces.recorded.recorded_placement import start_nodes
from ksched.traces.replaying.fgd_order import fgd_order
from ksched.traces.replaying.replay import OrderFunction, Replay, inflate, shuffle_then_sample, snapshot, timestamp
from ksched.traces.replaying.specs import DEFAULT_MAX_PODS
from ksched.traces.replaying.submission_order import drawn_ranks, recorded_start_ranks

Mode = Literal["timestamp", "inflate", "snapshot"]
_DEFAULTS: dict[str, dict[str, Any]] = {
    "timestamp": {"expand": "workloads", "horizon": None},
    "inflate": {"ratio": 1.3, "resource": "gpu", "order": "shuffle", "batch": 1},
    "snapshot": {},
}
"""Valid keys and their defaults, by mode."""
_ORDERS: dict[str, OrderFunction] = {"shuffle": shuffle_then_sample, "fgd-atc23": fgd_order}


class ReplayOptions(Options):
    """Arrival options of a trace. A key that does not apply to the mode is an error."""

    mode: Mode | None = Field(
        None, description="default: the mode that the trace recommends; `timestamp` for a snapshot with a `horizon`"
    )
    expand: Literal["workloads", "pods"] | None = Field(
        None, description="timestamp: Jobs and Deployments from the trace (workloads, the default), or bare Pods"
    )
    horizon: Duration | None = Field(
        None,
        description="timestamp: virtual time, from the first submission on, at which the run ends (`12h`); default: "
        "when nothing more can happen",
    )
    start: Literal["empty", "recorded"] | None = Field(
        None,
        description="timestamp: the policy places every pod (empty, the default), or the pods that are older than the "
        "trace begin on their recorded nodes (recorded)",
    )
    unfit_jobs: Literal["reject", "wait"] | None = Field(
        None,
        description="timestamp: a job that the empty cluster cannot run is rejected at its submission, as in a batch "
        "system (reject, the default), or stays pending, as in Kubernetes (wait)",
    )
    ratio: float | None = Field(
        None, gt=0, le=10, description="inflate: demand at the end, as a multiple of capacity; default: 1.3"
    )
    resource: Literal["cpu", "memory", "gpu"] | None = Field(
        None, description="inflate: the resource whose demand is measured; default: `gpu`"
    )
    order: Literal["given", "shuffle", "fgd-atc23"] | None = Field(
        None,
        description="timestamp and snapshot: workloads that arrive at once keep the trace's order (given, the "
        "default), or each seed draws one (shuffle). inflate: the order is drawn by ksched (shuffle, the default) or "
        "as in the artifact of FGD, ATC 2023",
    )
    batch: PositiveInt | None = Field(
        None,
        description="inflate: pods created per batch; default: 1. They are still scheduled one by one, so with equal "
        "priorities a larger batch only speeds up the run",
    )
    estimates: Estimates | None = Field(
        None, description="timestamp: run time estimates available to policies; default: none"
    )
    decisions: Literal["all", "counted", "none"] | None = Field(
        None,
        description="what to store in the tables `decisions` and `events`: nothing, so that reading them simulates the "
        "run again (none, the default); placements, and the failures that say something new, with a `count` of their "
        "repeats (counted); or one row per scheduling attempt (all), which is slow if many pods wait",
    )
    max_pods: PositiveInt = Field(
        DEFAULT_MAX_PODS, description="pod slots of nodes for which the trace gives none (110, as a kubelet has)"
    )
    gpus: Literal["resource", "claims"] = Field(
        "resource",
        description="request GPUs as an extended resource (resource), or by a ResourceClaim (claims: dynamic resource "
        "allocation, Kubernetes 1.34; shares of a GPU need 1.36)",
    )

    def mode_for(self, recommended: Mode) -> Mode:
        """Return the mode, given that of the trace's manifest. A snapshot with a horizon runs until then."""
        if self.mode is not None:
            return self.mode
        if recommended == "snapshot" and self.horizon is not None:
            return "timestamp"
        return recommended

    def resolved(self, recommended: Mode, *, where: str) -> dict[str, Any]:
        """Return the options that apply to the mode, with defaults. They are part of a run's identity.

        ``recommended`` is the mode of the trace's manifest.
        """
        mode = self.mode_for(recommended)
        self._check_order(mode, where)
        options: dict[str, Any] = {"mode": mode, "max_pods": self.max_pods}
        if self.gpus == "claims":
            options["gpus"] = self.gpus
        if self.decisions is not None:
            options["decisions"] = self.decisions
        for name in type(self).model_fields:
            value = getattr(self, name)
            if name in options or name in ("gpus", "decisions"):
                continue
            if name == "start" and mode == "timestamp":
                if value == "recorded":
                    options[name] = value
            elif name == "unfit_jobs" and mode == "timestamp":
                if value == "wait":
                    options[name] = value
            elif name == "order" and mode != "inflate":
                if value == "shuffle":
                    options[name] = value
            elif name == "estimates" and mode == "timestamp":
                if self.estimates is not None:
                    options[name] = self.estimates.model_dump(mode="json")
            elif name in _DEFAULTS[mode]:
                options[name] = _DEFAULTS[mode][name] if value is None else value
            elif value is not None:
                raise InputError(f"{name!r} does not apply to replay mode {mode!r}", where=where)
        return options

    def _check_order(self, mode: Mode, where: str) -> None:
        orders = list(_ORDERS) if mode == "inflate" else ["given", "shuffle"]
        if self.order is not None and self.order not in orders:
            problem = f"the order {self.order!r} does not apply to replay mode {mode!r}"
            raise InputError(problem, where=where, hint=f"use {' or '.join(orders)}")
        if self.order == "shuffle" and self.start == "recorded":
            problem = "pods that begin on their recorded nodes cannot be shuffled"
            raise InputError(problem, where=where, hint="use start: empty, or order: given")


def make_replay(trace: Trace, options: dict[str, Any], seed: int, *, rows: bool = False) -> Replay:
    """Build the replay that resolved options describe. ``rows``: see :func:`timestamp`."""
    claims = claims_gpus(options)
    if options["mode"] == "inflate":
        order, ratio = _ORDERS[options["order"]], options["ratio"]
        return inflate(trace, seed=seed, ratio=ratio, resource=options["resource"], order=order, claims=claims)
    ranks = drawn_ranks(trace, seed) if options.get("order") == "shuffle" else None
    if options["mode"] == "timestamp":
        nodes = None
        if options.get("start") == "recorded":
            nodes = start_nodes(trace)
            ranks = recorded_start_ranks(trace)
        replay = timestamp(trace, expand=options["expand"], claims=claims, rows=rows, nodes=nodes, ranks=ranks)
        if "estimates" in options:
            return with_estimates(replay, trace, Estimates.model_validate(options["estimates"]), seed)
        return replay
    return snapshot(trace, claims=claims, ranks=ranks)


def depends_on_seed(options: Mapping[str, Any]) -> bool:
    """Return whether :func:`make_replay` draws random numbers for these options."""
    if options["mode"] == "inflate" or options.get("order") == "shuffle":
        return True
    return not Estimates.model_validate(options.get("estimates", {})).is_exact


def claims_gpus(options: Mapping[str, Any]) -> bool:
    """Return whether resolved options ask for GPUs to be claimed."""
    return options.get("gpus") == "claims"
