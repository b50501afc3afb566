"""What ``ksched compare`` chooses: the primary metric, the rivals and the bound of slowdown."""
