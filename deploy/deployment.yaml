apiVersion: apps/v1
kind: Deployment
metadata: {name: ksched, namespace: ksched}
spec:
  replicas: 2  # a leader and a standby
  progressDeadlineSeconds: 1800  # a replica is ready only after it has read the usage history
  selector:
    matchLabels: {app.kubernetes.io/name: ksched}
  template:
    metadata:
      labels: {app.kubernetes.io/name: ksched}
      annotations:
        cluster-autoscaler.kubernetes.io/safe-to-evict: "true"  # the emptyDir holds only temporary files
    spec:
      serviceAccountName: ksched
      priorityClassName: ksched
      securityContext:
        runAsNonRoot: true
        seccompProfile: {type: RuntimeDefault}
      containers:
      - name: ksched
        image: ksched
        args:
        - scheduler
        - --policy=/policy/policy.py
        - --scheduler-name=ksched
        - --bind
        - --lease=$(POD_NAMESPACE)/ksched
        - --metrics-address=0.0.0.0:10251  # in an IPv6 cluster, [::]:10251
        env:
        - name: POD_NAMESPACE
          valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
        ports:
        - {name: metrics, containerPort: 10251}
        startupProbe:
          httpGet: {path: /healthz, port: metrics}
          periodSeconds: 2
          timeoutSeconds: 5
          failureThreshold: 60
        livenessProbe:
          httpGet: {path: /healthz, port: metrics}
          timeoutSeconds: 10
        readinessProbe:
          httpGet: {path: /readyz, port: metrics}
          timeoutSeconds: 5
        resources:
          requests: {cpu: 500m, memory: 1Gi}
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities: {drop: [ALL]}
        volumeMounts:
        - {name: policy, mountPath: /policy, readOnly: true}
        - {name: tmp, mountPath: /tmp}
      volumes:
      - {name: policy, configMap: {name: ksched-policy}}
      - {name: tmp, emptyDir: {}}
