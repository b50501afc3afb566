"""Controllers of volumes and resource claims."""
