# Replicates InfraEndpointSlices to the cache server, the only place where shards read them. A
# workspace can have only one CachedResource per resource, regardless of its name.
apiVersion: cache.kcp.io/v1alpha1
kind: CachedResource
metadata:
  labels:
    app.kubernetes.io/name: infra-apiserver
  name: infraendpointslices
spec:
  group: kcp.socialweb.computer
  version: v1alpha1
  resource: infraendpointslices
