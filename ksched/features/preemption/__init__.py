"""The experiment's rule for preempted jobs, which is the same under every policy."""

TABLES = ()
