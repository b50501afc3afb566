"""Measurements of a control plane that has latencies or faults, and of pod start-up."""

TABLES = ("startup", "control_plane")
