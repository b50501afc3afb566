# file: relieve.py
class Relieve:
    """Evict low-priority pods from nodes with little free CPU."""

    name = "Relieve"

    def balance(self, nodes, cycle):
        full = nodes.free("cpu") < 1000
        return [pod for pod in nodes.pods(full) if pod.priority < 100 and cycle.fits(pod).any()]
