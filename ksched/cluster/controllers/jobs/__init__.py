"""The Job, CronJob and TTL-after-finished controllers."""
