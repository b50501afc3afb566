"""Decode request bodies and encode responses: JSON, YAML and protobuf."""
