# Written by `make generate` from the Helm chart.
apiVersion: v1
automountServiceAccountToken: false
kind: ServiceAccount
metadata:
  labels:
    app.kubernetes.io/component: controller
    app.kubernetes.io/name: infra-apiserver
  name: infra-controller
  namespace: "infra-system"
---
# Allows the controller to read deployments, update their status, and create, release and delete
# ComputeContracts. A ComputeContract with data requires computecontracts/ssh, because its guest
# receives backups.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  labels:
    app.kubernetes.io/component: controller
    app.kubernetes.io/name: infra-apiserver
  name: infra-controller
rules:
- apiGroups:
  - socialweb.computer
  resources:
  - atprotorepos
  - ephemeralinfracollections
  - infracollections
  verbs:
  - get
  - list
  - watch
- apiGroups:
  - socialweb.computer
  resources:
  - ephemeralinfras
  - infras
  verbs:
  - get
  - list
  - watch
  - patch
- apiGroups:
  - socialweb.computer
  resources:
  - ephemeralinfras/status
  - infras/status
  verbs:
  - update
- apiGroups:
  - socialweb.computer
  resources:
  - ephemeralinfras
  verbs:
  - delete
- apiGroups:
  - socialweb.computer
  resources:
  - ephemeralinfras/finalizers
  - infras/finalizers
  verbs:
  - update
- apiGroups:
  - socialweb.computer
  resources:
  - computecontracts
  verbs:
  - get
  - list
  - watch
  - create
  - delete
  - patch
- apiGroups:
  - socialweb.computer
  resources:
  - computecontracts/status
  verbs:
  - patch
- apiGroups:
  - socialweb.computer
  resources:
  - atprotorepos/evidence
  - computecontracts/ssh
  verbs:
  - create
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  labels:
    app.kubernetes.io/component: controller
    app.kubernetes.io/name: infra-apiserver
  name: infra-controller
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: infra-controller
subjects:
- kind: ServiceAccount
  name: infra-controller
  namespace: "infra-system"
---
# For --controllers=requester, which fulfills ComputeContracts, writes market records through
# AtprotoRepos and backs up guests' data. Not bound by default; see docs/cluster-setup.md. To grant access
# to the Secrets for guests and backups, create a Role in their namespace.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  labels:
    app.kubernetes.io/component: controller
    app.kubernetes.io/name: infra-apiserver
  name: infra-requester
rules:
- apiGroups:
  - socialweb.computer
  resources:
  - atprotorepos
  - computecontracts
  - ephemeralinfras
  - infras
  verbs:
  - get
  - list
  - watch
- apiGroups:
  - socialweb.computer
  resources:
  - atprotorepos/status
  - computecontracts/log
  - computecontracts/status
  verbs:
  - update
- apiGroups:
  - socialweb.computer
  resources:
  - atprotorepos/evidence
  - computecontracts/backupkey
  - computecontracts/backupqueries
  - computecontracts/ssh
  verbs:
  - create
- apiGroups:
  - socialweb.computer
  resources:
  - atprotorepos/market
  verbs:
  - create
  - get
---
# For --controllers=bidder,hosting, which offer guests to other accounts and run them. Not bound
# by default; see docs/cluster-setup.md.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  labels:
    app.kubernetes.io/component: controller
    app.kubernetes.io/name: infra-apiserver
  name: infra-bidder
rules:
- apiGroups:
  - socialweb.computer
  resources:
  - atprotorepos
  verbs:
  - get
  - list
  - watch
- apiGroups:
  - socialweb.computer
  resources:
  - atprotorepos/market
  verbs:
  - create
  - get
- apiGroups:
  - hosting.socialweb.computer
  resources:
  - computeoffers
  verbs:
  - get
  - list
  - watch
  - patch
- apiGroups:
  - hosting.socialweb.computer
  resources:
  - manageddeployments
  verbs:
  - get
  - list
  - watch
  - create
  - delete
  - patch
- apiGroups:
  - hosting.socialweb.computer
  resources:
  - computeoffers/status
  - manageddeployments/status
  verbs:
  - update
- apiGroups:
  - hosting.socialweb.computer
  resources:
  - manageddeployments/lease
  verbs:
  - create
---
# For --kubernetes-guests-namespace, which runs guests as pods or virtual machines. Not bound by
# default. Bind it only in that namespace; see docs/cluster-setup.md.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  labels:
    app.kubernetes.io/component: controller
    app.kubernetes.io/name: infra-apiserver
  name: infra-guests
rules:
- apiGroups:
  - ""
  resources:
  - configmaps
  verbs:
  - get
  - list
  - watch
  - create
  - update
  - delete
- apiGroups:
  - ""
  resources:
  - pods
  verbs:
  - list
  - watch
  - create
  - patch
  - delete
- apiGroups:
  - ""
  resources:
  - services
  verbs:
  - list
  - watch
  - create
  - update
  - patch
  - delete
- apiGroups:
  - ""
  resources:
  - persistentvolumeclaims
  verbs:
  - list
  - create
  - patch
  - delete
- apiGroups:
  - ""
  resources:
  - resourcequotas
  verbs:
  - list
- apiGroups:
  - ""
  resources:
  - secrets
  verbs:
  - get
  - list
  - create
  - patch
  - delete
- apiGroups:
  - networking.k8s.io
  resources:
  - networkpolicies
  verbs:
  - get
  - create
- apiGroups:
  - kubevirt.io
  resources:
  - virtualmachineinstances
  verbs:
  - list
  - watch
  - create
  - patch
  - delete
- apiGroups:
  - ""
  resources:
  - pods/log
  verbs:
  - get
---
# Leader election uses a Lease. The create verb needs its own rule, because it cannot be
# restricted by resource name.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  labels:
    app.kubernetes.io/component: controller
    app.kubernetes.io/name: infra-apiserver
  name: infra-controller
  namespace: "infra-system"
rules:
- apiGroups:
  - coordination.k8s.io
  resources:
  - leases
  verbs:
  - create
- apiGroups:
  - coordination.k8s.io
  resourceNames:
  - infra-controller
  resources:
  - leases
  verbs:
  - get
  - update
- apiGroups:
  - events.k8s.io
  resources:
  - events
  verbs:
  - create
  - patch
  - update
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  labels:
    app.kubernetes.io/component: controller
    app.kubernetes.io/name: infra-apiserver
  name: infra-controller
  namespace: "infra-system"
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: infra-controller
subjects:
- kind: ServiceAccount
  name: infra-controller
  namespace: "infra-system"
---
# Events for cluster-scoped objects are stored in this namespace.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  labels:
    app.kubernetes.io/component: controller
    app.kubernetes.io/name: infra-apiserver
  name: infra-controller-events
  namespace: default
rules:
- apiGroups:
  - events.k8s.io
  resources:
  - events
  verbs:
  - create
  - patch
  - update
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  labels:
    app.kubernetes.io/component: controller
    app.kubernetes.io/name: infra-apiserver
  name: infra-controller-events
  namespace: default
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: infra-controller-events
subjects:
- kind: ServiceAccount
  name: infra-controller
  namespace: "infra-system"
