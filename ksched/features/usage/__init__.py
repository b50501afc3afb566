"""The resources that pods use, as opposed to those they request."""

TABLES = ("usage",)
