---
# Part of the cluster's view role, and so of edit and admin.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  labels:
    app.kubernetes.io/component: apiserver
    app.kubernetes.io/name: infra-apiserver
    rbac.authorization.k8s.io/aggregate-to-view: "true"
  name: infra-apiserver:view
rules:
- apiGroups:
  - socialweb.computer
  resources:
  - atprotorepos
  - computecontracts
  - ephemeralinfracollections
  - infracollections
  - ephemeralinfras
  - infras
  verbs:
  - get
  - list
  - watch
- apiGroups:
  - hosting.socialweb.computer
  resources:
  - computeoffers
  - manageddeployments
  - tenantquotas
  verbs:
  - get
  - list
  - watch
- apiGroups:
  - socialweb.computer
  resources:
  - atprotorepos/guests
  - computecontracts/log
  verbs:
  - get
---
# Part of the cluster's edit role, and so of admin. Who may write a deployment may log
# in to its guests.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  labels:
    app.kubernetes.io/component: apiserver
    app.kubernetes.io/name: infra-apiserver
    rbac.authorization.k8s.io/aggregate-to-edit: "true"
  name: infra-apiserver:edit
rules:
- apiGroups:
  - socialweb.computer
  resources:
  - computecontracts
  - ephemeralinfracollections
  - infracollections
  - ephemeralinfras
  - infras
  verbs:
  - create
  - delete
  - deletecollection
  - patch
  - update
- apiGroups:
  - socialweb.computer
  resources:
  - computecontracts/ssh
  verbs:
  - create
---
# Part of the cluster's admin role. An AtprotoRepo says with which credentials the
# server writes where, so editors may not write it. Whoever may execute lets what
# somebody else's records declare run here. What is offered to others binds the account
# that offers it. TenantQuotas bound these users too, who may not write them.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  labels:
    app.kubernetes.io/component: apiserver
    app.kubernetes.io/name: infra-apiserver
    rbac.authorization.k8s.io/aggregate-to-admin: "true"
  name: infra-apiserver:admin
rules:
- apiGroups:
  - socialweb.computer
  resources:
  - atprotorepos
  verbs:
  - create
  - delete
  - deletecollection
  - patch
  - update
- apiGroups:
  - socialweb.computer
  resources:
  - atprotorepos
  - ephemeralinfracollections
  - infracollections
  verbs:
  - execute
- apiGroups:
  - socialweb.computer
  resources:
  - atprotorepos/adopt
  - atprotorepos/release
  - atprotorepos/takeover
  verbs:
  - create
- apiGroups:
  - hosting.socialweb.computer
  resources:
  - computeoffers
  - manageddeployments
  verbs:
  - create
  - delete
  - deletecollection
  - patch
  - update
