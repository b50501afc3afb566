"""Explain a pod's scheduling from manifests alone."""
