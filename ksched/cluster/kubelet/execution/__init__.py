"""The processes inside containers: run time, speed, progress and resource usage."""
