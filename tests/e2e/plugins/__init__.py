"""``ksched plugins`` and ``ksched profile``, and what a plugin's author is told."""
