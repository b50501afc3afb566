"""Preemption: nominated pods, what-if filtering, candidates and victims."""
