"""``ksched report`` and ``ksched results``."""
