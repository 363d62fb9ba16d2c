# Set your URL here. It must start with the shards' --shard-virtual-workspace-url. If shards use
# different values, add one URL for each value.
apiVersion: kcp.socialweb.computer/v1alpha1
kind: InfraEndpointSlice
metadata:
  labels:
    app.kubernetes.io/name: infra-apiserver
  name: infra
status:
  endpoints:
  - url: https://kcp.example.com/services/infra
