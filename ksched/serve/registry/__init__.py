"""The resources that are served, their versions, and custom resources."""
