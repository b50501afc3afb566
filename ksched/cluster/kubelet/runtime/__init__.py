"""The Container Runtime Interface, and the runtimes that implement it."""
