"""A power model: a node draws 100 W, and 200 W more while it has a pod."""


class Awake:
    def watts(self, nodes):
        return 100 + 200 * nodes.in_use
