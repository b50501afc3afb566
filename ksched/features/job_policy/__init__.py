"""Job policies in a replay: overheads, dependencies, elastic jobs and the log of decisions."""

TABLES = ("job_events",)
