"""A score whose values are all fractions."""


class Packs:
    name = "Packs"

    def score(self, cycle, pod, nodes):
        return nodes.requested("cpu") / nodes.allocatable("cpu")
