import numpy as np
import ksched


class WarmUp:
    name = "WarmUp"

    def filter(self, cycle, pod, nodes):
        age_s = np.array([cycle.seconds_since(node.metadata.creation_timestamp) for node in nodes.objects])
        is_new = age_s < 60
        if is_new.any():
            cycle.retry_after(60 - age_s[is_new].max())
        return {"node is warming up": is_new}
