# The server's namespace. Its pods meet the restricted Pod Security Standard.
apiVersion: v1
kind: Namespace
metadata:
  # Pruning the namespace would delete etcd's volume and the guests' backups.
  annotations:
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    helm.sh/resource-policy: keep
    kustomize.toolkit.fluxcd.io/prune: disabled
  labels:
    app.kubernetes.io/name: infra-apiserver
    pod-security.kubernetes.io/enforce: restricted
    pod-security.kubernetes.io/enforce-version: latest
  name: infra-system
spec: {}
