"""Why a difference has no interval, or no verdict although it is significant."""

from __future__ import annotations

from enum import StrEnum

from ksched.report import statistics
from ksched.report.statistics.trace_bootstrap import PARTS


class Reason(StrEnum):
    """What limits an estimate. The value is its wording, with which the ``note`` of a comparison's row begins."""

    # The replicates have no spread.
    NO_PAIRS = statistics.NO_PAIRS
    SINGLE = statistics.SINGLE
    NO_REPLICATION = statistics.NO_REPLICATION
    TIED = statistics.TIED
    CONSTANT = statistics.CONSTANT

    # The replicates are unfit for a test.
    WINDOWS = "the windows of one replay are not independent"
    NO_OWN_REPLAY = "the trace itself has no value"
    FEW_USERS = f"the trace has fewer than {PARTS} users"
    FEW_BLOCKS = "these draws of ksched 0.5.0 have too few blocks (run the experiment again)"
    NOT_IN_DRAWS = "no draw repeats the difference"
    CONGESTED = "over half of the waiting falls after the end of the job's period"
    UNTESTED_METRIC = "periods do not test this metric"

    # Objections to a significant change.
    OPPOSITE_MEANS = "most replicates contradict the means"
    OPPOSITE_REPLAY = "the whole replay points the other way"
    OPPOSITE_SETTINGS = "the settings disagree"
    NOT_OVERALL = "the jobs that are not measured offset it"
    FEW_INCIDENTS = "the difference comes from too few incidents in the trace"
    SAME_FAILURES = "the same nodes fail in every run (`share` or `rates` draws them)"
    TUNED_ON_TRACE = "the policy was tuned on this trace"


WITHOUT_SPREAD = (Reason.NO_PAIRS, Reason.SINGLE, Reason.NO_REPLICATION, Reason.TIED)
"""With these, the replicates say no more than one pair does."""
NO_INTERVAL = (
    Reason.WINDOWS,
    Reason.NO_OWN_REPLAY,
    Reason.FEW_USERS,
    Reason.FEW_BLOCKS,
    Reason.NOT_IN_DRAWS,
    Reason.CONGESTED,
    Reason.UNTESTED_METRIC,
)
"""With these, a difference has no interval, however many replicates there are."""
