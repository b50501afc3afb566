"""Node groups, the cluster-autoscaler, Karpenter and the descheduler."""
