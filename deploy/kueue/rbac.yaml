apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: ksched-kueue}
rules:
- {apiGroups: [batch], resources: [jobs], verbs: [get, list, watch, patch]}
- {apiGroups: [apps], resources: [deployments], verbs: [list, watch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: ksched-kueue}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: ksched-kueue}
subjects:
- {kind: ServiceAccount, name: ksched, namespace: ksched}
