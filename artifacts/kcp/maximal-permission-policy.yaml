# The most that anybody can do with our kinds in a workspace that binds the export,
# whatever RBAC says there. kcp asks this workspace's RBAC too, with apis.kcp.io:binding:
# before the user's name and the names of his groups.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  labels:
    app.kubernetes.io/name: infra-apiserver
  name: computecontracts-tenants
rules:
- apiGroups: [socialweb.computer]
  resources: [infras, ephemeralinfras, infracollections, ephemeralinfracollections, atprotorepos]
  verbs: [get, list, watch, create, update, patch, delete, deletecollection]
# What became of them the server and the controller alone say.
- apiGroups: [socialweb.computer]
  resources:
  - infras/status
  - ephemeralinfras/status
  - infracollections/status
  - ephemeralinfracollections/status
  - atprotorepos/status
  verbs: [get, list, watch]
# The controller makes them, and who fulfils them answers there: a tenant looks on,
# reads the logs of the guests, and logs in to them.
- apiGroups: [socialweb.computer]
  resources: [computecontracts, computecontracts/status]
  verbs: [get, list, watch]
- apiGroups: [socialweb.computer]
  resources: [computecontracts/log]
  verbs: [get]
- apiGroups: [socialweb.computer]
  resources: [computecontracts/ssh]
  verbs: [create]
# A tenant recovers its own guests. Only the operator handles recovery keys.
- apiGroups: [socialweb.computer]
  resources: [atprotorepos/guests]
  verbs: [get]
- apiGroups: [socialweb.computer]
  resources: [atprotorepos/adopt, atprotorepos/release, atprotorepos/takeover]
  verbs: [create]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  labels:
    app.kubernetes.io/name: infra-apiserver
  name: computecontracts-tenants
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: computecontracts-tenants
subjects:
- apiGroup: rbac.authorization.k8s.io
  kind: Group
  name: apis.kcp.io:binding:system:authenticated
