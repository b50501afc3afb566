"""The counts in the table ``plugin_effects``, which runs write and reports read."""

FILTER_EFFECTS = ("rejected_some", "rejected_all")
SCORE_EFFECTS = ("tied", "decided", "outvoted", "truncated")
TIE_BREAK = "tie-break"
"""The name of the row that is no plugin."""
