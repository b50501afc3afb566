# file: my_policy.py
class MyPolicy:
    """Leaves every node a tenth of its memory, and prefers nodes with an SSD."""

    name = "MyPolicy"
    node_local = True  # optional, for speed: see "Caching"

    def filter(self, cycle, pod, nodes):
        left = nodes.free("memory") - pod.request("memory")
        return {"node keeps a tenth of its memory": left < nodes.allocatable("memory") // 10}

    def score(self, cycle, pod, nodes):
        return 100 * (nodes.label("disktype") == "ssd")
