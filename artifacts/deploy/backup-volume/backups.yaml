# Written by `make generate` from the Helm chart.
# Contains the backups of guests' data. Helm, Flux and Argo CD keep the claim when you remove the release.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  annotations:
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    helm.sh/resource-policy: keep
    kustomize.toolkit.fluxcd.io/prune: disabled
  labels:
    app.kubernetes.io/component: controller
    app.kubernetes.io/name: infra-apiserver
  name: infra-backups
  namespace: "infra-system"
spec:
  accessModes:
  - ReadWriteOnce
  resources:
    requests:
      storage: "100Gi"
