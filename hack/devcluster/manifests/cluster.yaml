# The cluster has no nodes, so the Service leads to the server's process instead of a pod.
apiVersion: v1
kind: Service
metadata: {name: infra-apiserver, namespace: infra-system}
spec: {type: ExternalName, externalName: 127.0.0.1}
---
# docs/cluster-setup.md grants the following permissions to a controller that rents and hosts guests.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: infra-requester}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: infra-requester}
subjects: [{kind: ServiceAccount, namespace: infra-system, name: infra-controller}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: infra-hosting}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: infra-bidder}
subjects: [{kind: ServiceAccount, namespace: infra-system, name: infra-controller}]
---
# As on the dev server, guests can receive every Secret of this namespace.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: infra-guest-secrets, namespace: default}
rules: [{apiGroups: [""], resources: [secrets], verbs: [get]}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: infra-guest-secrets, namespace: default}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: infra-guest-secrets}
subjects: [{kind: ServiceAccount, namespace: infra-system, name: infra-controller}]
