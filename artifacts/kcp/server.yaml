# Permissions of the server and the controller in kcp (--kcp-kubeconfig). They discover the
# export's virtual workspaces, and read the bindings and claimed Secrets there. Permissions on
# apiexports/content govern all reads in a virtual workspace. They write only the status of a
# terminating workspace of the WorkspaceType.
apiVersion: v1
kind: ServiceAccount
metadata:
  labels:
    app.kubernetes.io/name: infra-apiserver
  name: infra-apiserver
  namespace: default
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  labels:
    app.kubernetes.io/name: infra-apiserver
  name: computecontracts-server
rules:
- apiGroups: [apis.kcp.io]
  resources: [apiexports/content]
  resourceNames: [computecontracts]
  verbs: [get, list, watch]
- apiGroups: [apis.kcp.io]
  resources: [apiexports]
  resourceNames: [computecontracts]
  verbs: [get]
- apiGroups: [apis.kcp.io]
  resources: [apiexportendpointslices]
  verbs: [get, list, watch]
- apiGroups: [tenancy.kcp.io]
  resources: [workspacetypes]
  resourceNames: [computecontracts]
  verbs: [get, terminate]
# Required for every identity except a ServiceAccount of this workspace.
- nonResourceURLs: [/]
  verbs: [access]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  labels:
    app.kubernetes.io/name: infra-apiserver
  name: computecontracts-server
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: computecontracts-server
subjects:
- kind: ServiceAccount
  name: infra-apiserver
  namespace: default
