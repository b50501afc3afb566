"""Loading of a KubeSchedulerConfiguration, its profiles and their plugins.

Where to change what:

- To name another scheduler's plugin or file: ``other_tools.py``.
- To copy another type of a plugin's state: ``reducers.py``; ``structure.py`` rebuilds the user's classes.
"""
