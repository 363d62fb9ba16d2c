# The server's namespace. Its pods meet the restricted Pod Security Standard.
apiVersion: v1
kind: Namespace
metadata:
  labels:
    app.kubernetes.io/name: infra-apiserver
    pod-security.kubernetes.io/enforce: restricted
    pod-security.kubernetes.io/enforce-version: latest
  name: infra-system
spec: {}
