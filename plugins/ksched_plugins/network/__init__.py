"""Policies that place services by the calls between them."""
