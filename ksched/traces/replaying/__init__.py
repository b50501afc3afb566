"""Turn a trace into the Kubernetes objects and the arrivals of a replay."""
