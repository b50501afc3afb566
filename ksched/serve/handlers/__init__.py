"""Handlers of API requests, by verb and subresource."""
