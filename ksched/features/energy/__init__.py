"""Records what the metrics of energy need: each node's watts, the signals, and the time of day."""

TABLES = ("node_power", "node_watts", "signals")
