"""The version of ksched. The package metadata, ``ksched --version`` and ``run.json`` take it from here."""

__version__ = "0.19.0.dev0"
