class Headroom:
    name = "Headroom"

    def reserve(self, cycle, pod, node_name):
        cycle.record(free_cpu=cycle.cluster.free("cpu").sum())
