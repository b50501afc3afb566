"""Kinds of the core API group, with the storage and networking kinds that belong to them."""
