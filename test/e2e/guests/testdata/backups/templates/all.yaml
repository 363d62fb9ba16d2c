apiVersion: socialweb.computer/v1alpha1
kind: Infra
metadata:
  name: {{ .Release.Name }}
spec:
  contracts:
  - name: web
    state: Requested
    data: {paths: [/srv/notes]}
  backups:
  - contract: web
    secretRef:
      name: {{ .Release.Name }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ .Release.Name }}
stringData: {password: correct horse}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ .Release.Name }}
rules:
- {apiGroups: [""], resources: [secrets], resourceNames: [{{ .Release.Name }}], verbs: [get]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ .Release.Name }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: {{ .Release.Name }}
subjects:
- {kind: ServiceAccount, name: infra-controller, namespace: infra-system}
