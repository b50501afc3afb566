"""Snapshots of Kubernetes clusters: their import, replay and sizing, against independent references."""
