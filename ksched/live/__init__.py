"""A real cluster: the modelled scheduler over its api-server, an extender of kube-scheduler, and a recorder."""
