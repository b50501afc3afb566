"""Queue ordering and job preemption."""
