"""The reasons for a verdict, or for the lack of one."""

from __future__ import annotations

from enum import StrEnum

from ksched.report import statistics
from ksched.report.statistics.trace_bootstrap import PARTS


class Reason(StrEnum):
    """Why a difference has its verdict. The value is its wording."""

    # What the test shows.
    SIGNIFICANT = "significant"
    BARRED = "its leader may not win"
    CHANCE = "not significant"
    CORRECTED = "not significant after the correction for several tests"
    FEW = "too few replicates"
    MANY_TIES = "too many ties"
    NOT_PRIMARY = "not tested"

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
    MIXED_REPLICATES = "draws of a recorded trace cannot be averaged with other replicates"

    # Objections to a significant change.
    OPPOSITE_MEANS = "most replicates point the other way"
    OPPOSITE_RESOURCE = "another resource changes the other way"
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
    Reason.MIXED_REPLICATES,
)
"""With these, a difference has no interval, however many replicates there are."""
OBJECTIONS = (
    Reason.OPPOSITE_MEANS,
    Reason.OPPOSITE_RESOURCE,
    Reason.OPPOSITE_SETTINGS,
    Reason.NOT_OVERALL,
    Reason.FEW_INCIDENTS,
    Reason.SAME_FAILURES,
    Reason.TUNED_ON_TRACE,
)
"""With these, it has no verdict, however significant it is."""
