"""The life cycle of a trace's jobs during a run: dependencies, attempts, recovery, and when the run is over.

Where to change what:

- To change restarts or the end of a run: this package.
"""
