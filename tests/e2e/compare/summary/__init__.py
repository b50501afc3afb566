"""What ``ksched compare`` prints."""
