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
    # Pruning ends guests, so it waits for your confirmation. This requires Argo CD 3.4 or later.
    syncOptions: [Prune=confirm]
    automated: {prune: true, selfHeal: true}
    # A sync that meets an outage is repeated until it succeeds, with the newest revision.
    # If the Application has a job, set limit to 0, because a retry runs a failed job again.
    retry:
      limit: -1
      refresh: true
      backoff: {duration: 10s, factor: 2, maxDuration: 10m}
