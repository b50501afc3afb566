"""``ksched explain``, ``diff`` and ``life``."""
