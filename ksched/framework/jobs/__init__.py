"""The job level: the table that a job policy reads, and the plan that it makes."""
