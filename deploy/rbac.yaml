apiVersion: v1
kind: ServiceAccount
metadata: {name: ksched, namespace: ksched}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: ksched-read}
rules:
# Shadow mode and the extender need only this role.
- apiGroups: [""]
  resources: [namespaces, nodes, persistentvolumeclaims, persistentvolumes, pods, replicationcontrollers, services]
  verbs: [list, watch]
- {apiGroups: [apps], resources: [replicasets, statefulsets], verbs: [list, watch]}
- {apiGroups: [policy], resources: [poddisruptionbudgets], verbs: [list, watch]}
- apiGroups: [storage.k8s.io]
  resources: [csidrivers, csinodes, csistoragecapacities, storageclasses, volumeattachments]
  verbs: [list, watch]
- {apiGroups: [resource.k8s.io], resources: [deviceclasses, resourceclaims, resourceslices], verbs: [list, watch]}
- {apiGroups: [scheduling.k8s.io], resources: [podgroups, workloads], verbs: [list, watch]}
- {apiGroups: [scheduling.x-k8s.io], resources: [podgroups], verbs: [list, watch]}
- {apiGroups: [metrics.k8s.io], resources: [nodes], verbs: [list]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: ksched-read}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: ksched-read}
subjects:
- {kind: ServiceAccount, name: ksched, namespace: ksched}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: ksched-bind}
rules:
# Bind pods, and report why they wait. After a conflict, "get" reads the object again.
- {apiGroups: [""], resources: [pods], verbs: [get]}
- {apiGroups: [""], resources: [pods/binding], verbs: [create]}
- {apiGroups: [""], resources: [pods/status], verbs: [patch]}
- {apiGroups: [events.k8s.io], resources: [events], verbs: [create, patch]}
# Preempt pods.
- {apiGroups: [""], resources: [pods], verbs: [delete]}
# Bind volumes that wait for their first consumer.
- {apiGroups: [""], resources: [persistentvolumeclaims, persistentvolumes], verbs: [update]}
# Allocate devices. The scheduler itself creates the claim for an extended resource.
- {apiGroups: [resource.k8s.io], resources: [resourceclaims], verbs: [get, patch, create, delete]}
- {apiGroups: [resource.k8s.io], resources: [resourceclaims/status, resourceclaims/binding], verbs: [patch]}
# Report whether a gang was scheduled.
- {apiGroups: [scheduling.k8s.io], resources: [podgroups], verbs: [get]}
- {apiGroups: [scheduling.k8s.io], resources: [podgroups/status], verbs: [patch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: ksched-bind}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: ksched-bind}
subjects:
- {kind: ServiceAccount, name: ksched, namespace: ksched}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: ksched-lease, namespace: ksched}
rules:
# RBAC cannot restrict "create" to a name.
- {apiGroups: [coordination.k8s.io], resources: [leases], verbs: [create]}
- {apiGroups: [coordination.k8s.io], resources: [leases], resourceNames: [ksched], verbs: [get, update]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: ksched-lease, namespace: ksched}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: ksched-lease}
subjects:
- {kind: ServiceAccount, name: ksched, namespace: ksched}
