"""Loading of a KubeSchedulerConfiguration, its profiles and their plugins."""
