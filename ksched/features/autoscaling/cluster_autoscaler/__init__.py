"""A model of the Kubernetes cluster-autoscaler."""
