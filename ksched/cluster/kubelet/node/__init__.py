"""The kubelet's duties toward its node: admission, status, eviction, images and volumes."""
