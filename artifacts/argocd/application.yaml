# An Application for Infras, offers and the other kinds in a cluster. Set its source.
apiVersion: argoproj.io/v1alpha1
kind: Application
metadata:
  name: shop
  namespace: argocd
  annotations:
    # The server drops empty values, such as "ports: []". The default diff reports them.
    argocd.argoproj.io/compare-options: ServerSideDiff=true
spec:
  project: default
  source: {repoURL: https://git.example.com/shop.git, path: infra, targetRevision: main}
  destination: {server: https://kubernetes.default.svc}
  syncPolicy:
    syncOptions:
    # Without this option, the server-side diff overlooks what you remove from a manifest.
    - ServerSideApply=true
    # Pruning ends guests, so it waits for your confirmation. This requires Argo CD 3.4 or later.
    - Prune=confirm
    automated: {prune: true, selfHeal: true}
    # A sync that meets an outage is repeated until it succeeds, with the newest revision.
    # If the Application has a job, set limit to 0, because a retry runs a failed job again.
    retry:
      limit: -1
      refresh: true
      backoff: {duration: 10s, factor: 2, maxDuration: 10m}
