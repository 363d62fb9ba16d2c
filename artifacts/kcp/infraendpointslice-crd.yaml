# Shards find the server through the InfraEndpointSlice that the APIExport refers to. They read
# only status.endpoints[].url. There is no status subresource, because you set the status yourself
# when you set up the workspace.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  labels:
    app.kubernetes.io/name: infra-apiserver
  name: infraendpointslices.kcp.socialweb.computer
spec:
  group: kcp.socialweb.computer
  names:
    kind: InfraEndpointSlice
    listKind: InfraEndpointSliceList
    plural: infraendpointslices
    singular: infraendpointslice
  scope: Cluster
  versions:
  - name: v1alpha1
    served: true
    storage: true
    additionalPrinterColumns:
    - name: URL
      type: string
      jsonPath: .status.endpoints[*].url
    - name: Age
      type: date
      jsonPath: .metadata.creationTimestamp
    schema:
      openAPIV3Schema:
        description: InfraEndpointSlice lists the URLs at which the shards of a kcp reach an infra-apiserver.
        type: object
        properties:
          apiVersion:
            type: string
          kind:
            type: string
          metadata:
            type: object
          status:
            description: status contains the endpoints that the shards read.
            type: object
            properties:
              endpoints:
                description: |-
                  endpoints of the server. A shard uses the endpoint whose url begins with the shard's
                  own --shard-virtual-workspace-url. Exactly one endpoint must match.
                type: array
                x-kubernetes-list-type: atomic
                items:
                  type: object
                  required: [url]
                  properties:
                    url:
                      description: url is the server's kcp endpoint, without the /clusters/… suffix.
                      type: string
                      minLength: 1
                    shards:
                      description: 'shards selects the shards that use this endpoint, if kcp supports selection. {matchAll: true} selects all.'
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
