"""The shipped scheduling policies."""
