"""The counts in the table ``plugin_effects``, which runs write and reports read."""

FILTER_EFFECTS = ("rejected_some", "rejected_all")
SCORE_EFFECTS = ("tied", "decided", "outvoted", "truncated")
OFFERING_EFFECTS = ("tied", "decided", "outvoted")
RULE_EFFECTS = ("refused",)
REQUEST_EFFECTS = ("lowered", "raised", "replaced")
EFFECTS = (*FILTER_EFFECTS, *SCORE_EFFECTS, *RULE_EFFECTS, *REQUEST_EFFECTS)
TIE_BREAK = "tie-break"
"""The name of the row that is no plugin."""
