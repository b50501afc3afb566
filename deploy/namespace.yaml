apiVersion: v1
kind: Namespace
metadata:
  name: ksched
  labels: {pod-security.kubernetes.io/enforce: restricted}
