"""When ``ksched compare`` names a winner, and the limits that keep a policy from winning."""
