"""Controllers of long-running workloads: Deployment, ReplicaSet, StatefulSet, DaemonSet and their autoscaler."""
