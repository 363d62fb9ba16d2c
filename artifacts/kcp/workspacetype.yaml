# Workspaces of this type are released on deletion. The controller that has this workspace's
# kubeconfig releases their contracts, and kcp then deletes them.
apiVersion: tenancy.kcp.io/v1alpha1
kind: WorkspaceType
metadata:
  labels:
    app.kubernetes.io/name: infra-apiserver
  name: computecontracts
spec:
  extend:
    with:
    - name: universal
      path: root
  terminator: true
