"""Explain a pod's scheduling from manifests alone.

Where to change what:

- To change how ``explain`` counts replicas: ``replicas.py``; like a drain, it runs controllers in
  ``ksched/runs/restored.py``.
"""
