"""Check a plugin against the plugin contract, for `ksched plugins check` and before an experiment."""
