# A starter audit policy for infra-apiserver (--audit-policy-file). Apply it, especially the
# second rule, to kube-apiserver too, which sees the same request bodies.
#
# Requests for socialweb.computer are never logged above the Metadata level: spec.secrets names
# Secrets, userData and policyArgs contain tenant data, and a policy cannot omit single fields. An
# AtprotoRepo contains only names, but the rule covers the whole group so that no kind is missed.
apiVersion: audit.k8s.io/v1
kind: Policy
# Log one event when a request completes, and an additional event when a watch starts.
omitStages: [RequestReceived]
rules:
# Probes, metrics and discovery are frequent and not worth auditing.
- level: None
  nonResourceURLs: ["/healthz*", "/livez*", "/readyz*", "/metrics", "/version", "/openapi/*", "/apis", "/apis/*", "/api"]
- level: Metadata
  resources:
  - group: socialweb.computer
# All other requests, such as access reviews.
- level: Metadata
