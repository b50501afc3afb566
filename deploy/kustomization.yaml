# ksched as a second scheduler, for pods with "schedulerName: ksched". See docs/guides/real-cluster.md.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: ksched
resources: [namespace.yaml, rbac.yaml, priority.yaml, deployment.yaml]

images:
- name: ksched
  newName: registry.example.org/ksched  # your image
  newTag: v1

# Further options of ksched scheduler. Remove this one if the policy reads no usage history.
patches:
- target: {kind: Deployment}
  patch: |
    - op: add
      path: /spec/template/spec/containers/0/args/-
      value: --prometheus=http://prometheus-operated.monitoring:9090  # your Prometheus

# These files appear in /policy. The ConfigMap's name has a hash of them, so a change restarts the scheduler.
configMapGenerator:
- name: ksched-policy
  files: [policy.py]

# Further permissions: "moves" for a policy that moves pods, "kueue" for the plugin Kueue.
components: []
