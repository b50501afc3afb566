"""The order of events that are due at the same instant.

Each class below runs to its end, with everything it sets off at that instant, before the next begins. A container
that ends at the very moment a pod arrives has therefore freed its node before that pod is scheduled, and every pod
that arrives at one instant is in the queue before the first of them is scheduled.
"""

from __future__ import annotations

DELIVERY = 0
"""Messages that arrive: requests, responses, watch events."""

KUBELET = 4
"""Kubelets' status updates."""

RECONCILE = 6
"""Controllers' syncs."""

PROXY = 8
"""kube-proxies' syncs: one for all that controllers wrote at an instant."""

EVICT = 9
"""Kubelets' checks for node pressure. Like all that ends a pod, they follow the syncs that are due."""

END = 10
"""Containers that end, grace periods that run out, deletions by the experiment."""

OUT_OF_MEMORY = 11
"""Containers that exceed their memory limit, unless they have just ended."""

FAIL = 15
"""Faults that begin or end."""

ADD_NODE = 20
"""Nodes that join or change."""

SUBMIT = 30
"""Workloads and pods created by the experiment."""

PACE_AFTER_ENDS = 40
"""Pods that run faster or slower since another has ended or a signal has changed. The scheduler sees the result."""

SCHEDULE = 50
"""The scheduler takes the next pod from its queue."""

BIND = 55
"""Binding cycles, which run beside the scheduling cycles: what can be decided at an instant is decided first."""

PACE = 56
"""Pods that run faster or slower, now that it is clear who runs beside them."""

PLAN_JOBS = 57
"""Job policies, which see the result of all earlier scheduling cycles, with the speeds of the pods."""

LOAD = 59
"""The search for a node's next excess of demand, now that its pods and their speeds are known."""

OBSERVE = 60
"""Samples of the state that an instant leaves behind."""

PERIODIC = 70
"""Background work: compaction."""
