"""Files written beside the report."""
