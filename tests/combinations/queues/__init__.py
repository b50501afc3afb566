"""Queue policies checked against their definitions, on unequal nodes that hold several jobs."""
