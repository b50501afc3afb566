"""Job policies that work in rounds, resize, migrate or delay jobs."""
