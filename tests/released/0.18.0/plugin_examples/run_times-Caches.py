# file: mine.py
class Caches:
    def speed(self, pod, node, neighbours):  # 1 is the nominal speed
        return 1 / (1 + 0.1 * len(neighbours))
