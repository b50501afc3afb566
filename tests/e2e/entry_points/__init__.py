"""The commands, experiment files, ``evaluate``, ``tune``, ``Objective`` and the gym agree."""
