"""Node selection: filter, score, normalise and select."""
