# Allows users to bind the export in their workspaces, and to create workspaces of the type that
# is released on deletion. Not bound by default. examples/bind-everybody.yaml grants it to all
# authenticated users.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  labels:
    app.kubernetes.io/name: infra-apiserver
  name: computecontracts-bind
rules:
- apiGroups: [apis.kcp.io]
  resources: [apiexports]
  resourceNames: [computecontracts]
  verbs: [bind]
- apiGroups: [tenancy.kcp.io]
  resources: [workspacetypes]
  resourceNames: [computecontracts]
  verbs: [use]
