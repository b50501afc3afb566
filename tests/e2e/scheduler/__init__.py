"""``ksched scheduler`` and ``ksched extender``, mostly against a real control plane."""
