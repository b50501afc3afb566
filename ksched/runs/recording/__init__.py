"""Record the result tables of a run."""
