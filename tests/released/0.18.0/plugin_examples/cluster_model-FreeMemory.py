


class FreeMemory:
    """Prefer the node with the most free memory."""

    name = "FreeMemory"

    def score(self, cycle, pod, nodes):
        return 100 * nodes.free("memory") // nodes.allocatable("memory").max()
