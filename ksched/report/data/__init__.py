"""Open result directories and read their tables."""
