"""Where public data sets are published, and their download."""
