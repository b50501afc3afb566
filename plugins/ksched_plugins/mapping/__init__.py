"""Job policies for nodes that differ in speed, which map each job to the queue of a node."""
