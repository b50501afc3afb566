"""Policies that place a batch of pending pods at once."""
