apiVersion: scheduling.k8s.io/v1
kind: PriorityClass
metadata: {name: ksched}
value: 1000000000  # the highest that is not reserved; some providers keep the system classes to kube-system
description: Keeps workloads from preempting the scheduler that places them.
