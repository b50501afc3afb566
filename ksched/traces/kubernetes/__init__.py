"""Kubernetes clusters in traces: what an import keeps of their objects, and how a replay rebuilds them."""
