# Apply in the tenant's workspace. The permission claim lets the server read only the Secrets that
# have the label.
apiVersion: apis.kcp.io/v1alpha2
kind: APIBinding
metadata:
  name: computecontracts
spec:
  reference:
    export:
      path: root:provider
      name: computecontracts
  permissionClaims:
  - group: ""
    resource: secrets
    verbs: [get]
    state: Accepted
    selector:
      matchLabels:
        infra.socialweb.computer/credentials: "true"
