apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: ksched-moves}
rules:
- {apiGroups: [""], resources: [pods/eviction], verbs: [create]}
# A pod stays if its eviction could fail its Job.
- {apiGroups: [batch], resources: [jobs], verbs: [list, watch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: ksched-moves}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: ksched-moves}
subjects:
- {kind: ServiceAccount, name: ksched, namespace: ksched}
