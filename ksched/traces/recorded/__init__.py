"""What a trace recorded of the real cluster: placements, waits, templates and scaling."""
