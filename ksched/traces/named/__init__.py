"""The named workloads: how each is built from a public trace, and their cache."""
