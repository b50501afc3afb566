"""Handlers of API requests, by verb and subresource.

Where to change what:

- To answer another API request: ``router.py``.
"""
