"""Policies beyond filters and scores: extenders, batch placement, requests, autoscaling and descheduling."""
