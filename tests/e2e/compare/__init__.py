"""``ksched compare``."""
