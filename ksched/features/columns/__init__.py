"""The columns of a user's own tables: a replay shows them to plugins, and stores them for metrics and the report."""

TABLES = ("job_columns", "node_columns")
