# Written by `make generate` from the Helm chart.
# Contains account credentials as Secrets named <workspace>.<name>. The server can read every
# Secret in this namespace, so store nothing else here.
apiVersion: v1
kind: Namespace
metadata:
  annotations:
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    helm.sh/resource-policy: keep
    kustomize.toolkit.fluxcd.io/prune: disabled
  labels:
    app.kubernetes.io/name: infra-apiserver
  name: "infra-credentials"
spec: {}
