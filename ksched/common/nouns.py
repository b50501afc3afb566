"""Singular and plural nouns in messages."""


def count(number: int, noun: str, spec: str = "") -> str:
    """Format a count: ``1 pod``, ``2 pods``. ``spec`` is the format specification of the number."""
    return f"{number:{spec}} {noun}{'' if number == 1 else 's'}"
