# Written by `make generate` from the Helm chart.
# Some clusters admit pods with a system priority class only if a quota covers them. The server
# needs that priority because no namespace can be deleted while it is down.
apiVersion: v1
kind: ResourceQuota
metadata:
  labels:
    app.kubernetes.io/component: apiserver
    app.kubernetes.io/name: infra-apiserver
  name: infra-apiserver-critical
  namespace: "infra-system"
spec:
  hard:
    pods: "20"
  scopeSelector:
    matchExpressions:
    - operator: In
      scopeName: PriorityClass
      values:
      - "system-cluster-critical"
