"""Whole studies with ``ksched compare``, one file for each kind of policy."""
