"""Power-aware policies."""
