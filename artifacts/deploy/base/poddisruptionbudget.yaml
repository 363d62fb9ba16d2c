# Written by `make generate` from the Helm chart.
# Evict one replica at a time. A pod that is not ready does not block a drain.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  labels:
    app.kubernetes.io/component: apiserver
    app.kubernetes.io/name: infra-apiserver
  name: infra-apiserver
  namespace: "infra-system"
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/component: apiserver
      app.kubernetes.io/name: infra-apiserver
  unhealthyPodEvictionPolicy: AlwaysAllow
