"""The life cycle of a pod on its node: start, probes, status and termination."""
