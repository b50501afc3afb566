"""Defaults of kube-scheduler: one data file per minor version, read by :mod:`.version`."""
