"""The Kubernetes HTTP API of a simulated cluster."""
