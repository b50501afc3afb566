"""The time for which services have no ready replica, or fewer than they want, whatever the cause."""

TABLES = ("availability",)
