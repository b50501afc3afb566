"""Find the fewest nodes, or the highest load, at which replays of a trace meet a target.

``search.py`` chooses the next size or load to try, and ``probes.py`` runs and measures it.
"""
