# A tenant workspace. Create it in the parent workspace, and set the type's path to your provider
# workspace.
apiVersion: tenancy.kcp.io/v1alpha1
kind: Workspace
metadata:
  name: shop
spec:
  type:
    name: computecontracts
    path: root:provider
