# An Application for a workspace of kcp, which supports neither Argo CD's server-side diff nor its
# server-side apply. Set its source, and the name under which Argo CD knows the workspace.
apiVersion: argoproj.io/v1alpha1
kind: Application
metadata:
  name: shop
  namespace: argocd
spec:
  project: default
  source: {repoURL: https://git.example.com/shop.git, path: infra, targetRevision: main}
  destination: {name: shop}
  # The server drops empty values, such as "ports: []", so treat them as omitted.
  ignoreDifferences:
  - group: socialweb.computer
    kind: "*"
    jqPathExpressions:
    - .spec | .. | select(. == false or . == "" or . == [])
  syncPolicy:
    # Pruning ends guests, so it waits for your confirmation.
    syncOptions: [Prune=confirm]
    automated: {prune: true, selfHeal: true}
    # A retry would run a failed job again.
    retry: {limit: 0}
