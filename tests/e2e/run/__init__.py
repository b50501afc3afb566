"""``ksched run``, and what all commands that replay have in common: reuse, files and failures."""
