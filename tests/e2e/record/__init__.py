"""``ksched record`` and ``ksched snapshot``."""
