"""Optional features of a cluster."""
