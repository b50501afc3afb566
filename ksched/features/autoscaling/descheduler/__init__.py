"""A model of the Kubernetes descheduler."""
