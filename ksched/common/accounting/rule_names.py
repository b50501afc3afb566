"""The names of rules, as runs record them, experiment files list them and reports check them."""

GANGS = "gangs"
QUOTAS = "quotas"
CONSTRAINTS = "constraints"
GPU_DEVICES = "gpu-devices"
TOPOLOGY = "topology"
ADMISSION = "admission"
RULES = (GANGS, QUOTAS, CONSTRAINTS, GPU_DEVICES, TOPOLOGY, ADMISSION)
"""The rules that every policy has to keep, unless the experiment ``studies`` them (ksched.report.analysis.rules)."""
