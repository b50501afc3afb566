"""A filter that reads own columns of both tables."""


class Private:
    """Keeps private data on the nodes that we own."""

    name = "Private"

    def filter(self, cycle, pod, nodes):
        return (nodes.column("owner") == "us") | (pod.column("data") == "public")
