"""The names that runs record and reports read: the counts in the table ``plugin_effects``, and the rules."""

FILTER_EFFECTS = ("rejected_some", "rejected_all")
SCORE_EFFECTS = ("tied", "decided", "outvoted")
RULE_EFFECTS = ("refused",)
REQUEST_EFFECTS = ("lowered", "raised", "replaced")
EFFECTS = (*FILTER_EFFECTS, *SCORE_EFFECTS, *RULE_EFFECTS, *REQUEST_EFFECTS)
TIE_BREAK = "tie-break"
"""The name of the row that is no plugin."""
GANGS = "gangs"
QUOTAS = "quotas"
CONSTRAINTS = "constraints"
GPU_DEVICES = "gpu-devices"
TOPOLOGY = "topology"
ADMISSION = "admission"
PREFERENCES = "preferences"
RULES = (GANGS, QUOTAS, CONSTRAINTS, GPU_DEVICES, TOPOLOGY, ADMISSION, PREFERENCES)
"""The rules that every policy has to keep, unless the experiment ``studies`` them (ksched.report.analysis.rules)."""
