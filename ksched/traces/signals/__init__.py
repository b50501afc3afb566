"""Signals in a trace: facts about nodes that change with time.

``samples`` reads the cells of a table, ``headers`` recognizes its columns, and ``reading`` builds the series.
``units``, ``time_zones``, ``times`` and ``places`` each parse one part of what a table states.
``attaching`` adds them to a trace, and ``coverage`` checks and cuts them for a replay.
"""
