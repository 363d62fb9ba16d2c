# Written by `make generate` from the Helm chart.
# Registers the API group with the aggregator. Without a caBundle, the cluster trusts only public
# CAs, so the group is unavailable until the server or cert-manager injects the CA. The priorities
# match those of a CRD.
apiVersion: apiregistration.k8s.io/v1
kind: APIService
metadata:
  labels:
    app.kubernetes.io/component: apiserver
    app.kubernetes.io/name: infra-apiserver
  name: v1alpha1.socialweb.computer
spec:
  group: socialweb.computer
  groupPriorityMinimum: 1000
  service:
    name: infra-apiserver
    namespace: "infra-system"
    port: 443
  version: v1alpha1
  versionPriority: 100
---
# Registers the hosting API group in the same way.
apiVersion: apiregistration.k8s.io/v1
kind: APIService
metadata:
  labels:
    app.kubernetes.io/component: apiserver
    app.kubernetes.io/name: infra-apiserver
  name: v1alpha1.hosting.socialweb.computer
spec:
  group: hosting.socialweb.computer
  groupPriorityMinimum: 1000
  service:
    name: infra-apiserver
    namespace: "infra-system"
    port: 443
  version: v1alpha1
  versionPriority: 100
