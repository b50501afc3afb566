"""The advantages that a policy had in a run, which a report has to disclose.

``foresight`` is "exact" if it read the true run times, and "derived" if it read estimates that were made from them.
``reads_filled_estimates`` says that it read time limits, of which some were filled in.
``unscored`` lists the default scores that it lacks although the input has preferences for them.
``running_pods`` counts the pods that had a node when the trace began, and ``observed_us`` is the length of a history.
``critical_path_us`` is the least length of a trace with dependencies.
"""

from __future__ import annotations

from collections.abc import Collection
from typing import Any

from ksched.framework.protocols import is_shipped
from ksched.objects.wellknown import ESTIMATED_RUN, REQUESTED_RUN
from ksched.runs.estimates import Estimates
from ksched.runs.feature import Setup
from ksched.runs.jobs.least_times import earliest_ends_us
from ksched.traces.named.named_workloads import has_synthetic_requests
from ksched.traces.recorded.recorded_placement import start_nodes
from ksched.traces.recorded.recorded_sizing import service_names_by_job
from ksched.traces.replaying.dependencies import dependencies
from ksched.traces.times import observed_span


def disclosures_of(setup: Setup, run_times_read: Collection[str], preferred_scores: Collection[str]) -> dict[str, Any]:
    """Return the keys that apply, given the annotations that plugins read and the scores that the input asks for."""
    assert setup.scheduler is not None
    disclosures: dict[str, Any] = {}
    if foresight := _foresight(setup, run_times_read):
        disclosures["foresight"] = foresight
    if ESTIMATED_RUN in run_times_read and (setup.replay or {}).get("estimates", {}).get("missing") == "longest":
        disclosures["reads_filled_estimates"] = True

    if setup.is_timed and (running_pods := len(start_nodes(setup.trace()))):
        disclosures["running_pods"] = running_pods
    if setup.is_timed and (names := service_names_by_job(setup.trace())):
        disclosures["service_names"] = names
    if setup.is_timed and (observed_us := observed_span(setup.trace())) is not None:
        disclosures["observed_us"] = observed_us
    if setup.is_timed and dependencies(setup.trace()).after:
        disclosures["critical_path_us"] = int(earliest_ends_us(setup.trace()).max())

    unscored = set()
    for profile in setup.scheduler.profiles:
        plugins = [entry.plugin for entry in profile.points["score"]]
        if profile.points["place"]:  # it replaces all scores
            plugins = [entry.plugin for entry in profile.points["place"]]
        inherited = {base.__name__ for plugin in plugins for base in plugin.cls.__mro__ if is_shipped(base)}
        unscored |= set(preferred_scores) - inherited
    if unscored:
        disclosures["unscored"] = sorted(unscored)
    return disclosures


def _foresight(setup: Setup, run_times_read: Collection[str]) -> str:
    assert setup.replay is not None
    reads_requests = REQUESTED_RUN in run_times_read
    if ESTIMATED_RUN in run_times_read and "estimates" in setup.replay:
        estimates = Estimates.model_validate(setup.replay["estimates"])
        if estimates.source == "run-time":
            return "exact" if estimates.is_exact else "derived"
        reads_requests |= estimates.source == "requested"
    return "derived" if reads_requests and has_synthetic_requests(setup.trace()) else ""
