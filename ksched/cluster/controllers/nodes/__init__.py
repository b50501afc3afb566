"""Controllers of node health: lifecycle, taints and taint-based eviction."""
