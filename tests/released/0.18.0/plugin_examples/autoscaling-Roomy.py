# file: roomy.py
class Roomy:
    name = "Roomy"

    def score_offerings(self, pods, offerings, nodes):
        return offerings.allocatable("cpu")
