# file: fits.py
class PastFits:
    name = "PastFits"

    def filter(self, cycle, pod, nodes):
        past = nodes.usage_history("memory", unknown="zero") + pod.usage_history("memory", unknown="zero")
        return past.max(axis=1) <= nodes.allocatable("memory")
