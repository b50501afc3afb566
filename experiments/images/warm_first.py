"""A score that avoids image pulls."""


class WarmFirst:
    """Prefer a node that has the job's image, and then the one with the most free CPU."""

    name = "WarmFirst"

    def score(self, cycle, pod, nodes):
        has_image = nodes.per_image_set(lambda images: pod.images[0] in images, bool)
        free = nodes.free("cpu")
        return 50 * has_image + 50 * free / free.max(initial=1)
