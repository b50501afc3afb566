"""What a plugin's author is told: mistakes, unmet requirements, timings and recorded values."""
