"""What ``ksched compare`` reads: tables, traces, manifests and the user's own cluster."""
