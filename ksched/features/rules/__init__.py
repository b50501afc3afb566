"""Records what a report needs to check the experiment's rules, as far as the other tables do not show it."""

TABLES = ("violations", "refusals", "quotas", "job_queues")
