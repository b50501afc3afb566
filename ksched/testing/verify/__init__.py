"""Self-checks of ksched: randomized histories of the cluster and of etcd, their invariants, and planted bugs."""
