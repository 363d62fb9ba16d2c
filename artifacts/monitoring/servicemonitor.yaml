# For the Prometheus Operator. Prometheus scrapes /metrics on each replica with its ServiceAccount
# token. Set the subject of the ClusterRoleBinding to that ServiceAccount. The serving certificate
# is verified against the CA that the APIService trusts.
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: infra-apiserver
  namespace: infra-system
  labels:
    app.kubernetes.io/component: apiserver
    app.kubernetes.io/name: infra-apiserver
spec:
  # The job name, infra-apiserver, comes from the Service. The rules and dashboard depend on it.
  selector:
    matchLabels:
      app.kubernetes.io/component: apiserver
      app.kubernetes.io/name: infra-apiserver
  namespaceSelector:
    matchNames: [infra-system]
  endpoints:
  - port: https
    scheme: https
    path: /metrics
    interval: 30s
    bearerTokenFile: /var/run/secrets/kubernetes.io/serviceaccount/token
    tlsConfig:
      serverName: infra-apiserver.infra-system.svc
      ca:
        secret:
          name: infra-apiserver-serving
          key: ca.crt
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: infra-apiserver-metrics-reader
  labels:
    app.kubernetes.io/name: infra-apiserver
rules:
- nonResourceURLs: [/metrics]
  verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: infra-apiserver-metrics-reader
  labels:
    app.kubernetes.io/name: infra-apiserver
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: infra-apiserver-metrics-reader
subjects:
- kind: ServiceAccount
  name: prometheus-k8s
  namespace: monitoring
---
# The controller has two pods, one of which is the leader. It serves metrics over HTTP without
# authentication.
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: infra-controller
  namespace: infra-system
  labels:
    app.kubernetes.io/component: controller
    app.kubernetes.io/name: infra-apiserver
spec:
  # The job name, infra-controller, comes from the Service.
  selector:
    matchLabels:
      app.kubernetes.io/component: controller
      app.kubernetes.io/name: infra-apiserver
  namespaceSelector:
    matchNames: [infra-system]
  endpoints:
  - port: metrics
    path: /metrics
    interval: 30s
