"""The modelled cluster: etcd, api-server, controllers, scheduler, kubelets, in virtual time.

Where to change what:

- To add a latency: a delay field in the component's options under this package; the realistic preset is in
  ``ksched/runs/cluster_options.py``.
"""

from ksched.cluster.cluster import Cluster, ClusterConfig

__all__ = ["Cluster", "ClusterConfig"]
