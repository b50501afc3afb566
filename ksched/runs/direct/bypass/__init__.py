"""The queue bypass: new pods that find a node at once need neither the queue nor a whole scheduling cycle."""
