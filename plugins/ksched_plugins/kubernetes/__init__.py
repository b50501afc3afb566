"""Ports of kube-scheduler's in-tree plugins.

Where to change what:

- To add an in-tree plugin: this package, and the version's profile in ``ksched/framework/kubernetes``.
"""
