{{- if not .Values.certManager.enabled }}
---
# The server populates this Secret. It is created empty so that the server does not need
# permission to create Secrets, which cannot be restricted to one name.
apiVersion: v1
kind: Secret
metadata:
  labels:
    app.kubernetes.io/component: apiserver
    app.kubernetes.io/name: infra-apiserver
  name: infra-apiserver-serving
  namespace: "{{ .Release.Namespace }}"
type: Opaque
{{- end }}
{{- if not .Values.certManager.enabled }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  labels:
    app.kubernetes.io/component: apiserver
    app.kubernetes.io/name: infra-apiserver
  name: infra-apiserver-serving
  namespace: "{{ .Release.Namespace }}"
rules:
- apiGroups:
  - ""
  resourceNames:
  - infra-apiserver-serving
  resources:
  - secrets
  verbs:
  - update
  - get
  - list
  - watch
{{- end }}
{{- if not .Values.certManager.enabled }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  labels:
    app.kubernetes.io/component: apiserver
    app.kubernetes.io/name: infra-apiserver
  name: infra-apiserver-serving
  namespace: "{{ .Release.Namespace }}"
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: infra-apiserver-serving
subjects:
- kind: ServiceAccount
  name: infra-apiserver
  namespace: "{{ .Release.Namespace }}"
{{- end }}
{{- if not .Values.certManager.enabled }}
---
# Allows the server to write its CA certificate to the caBundle fields.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  labels:
    app.kubernetes.io/component: apiserver
    app.kubernetes.io/name: infra-apiserver
  name: infra-apiserver-serving
rules:
- apiGroups:
  - apiregistration.k8s.io
  resourceNames:
  - v1alpha1.hosting.socialweb.computer
  - v1alpha1.socialweb.computer
  resources:
  - apiservices
  verbs:
  - get
  - patch
  - watch
{{- end }}
{{- if not .Values.certManager.enabled }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  labels:
    app.kubernetes.io/component: apiserver
    app.kubernetes.io/name: infra-apiserver
  name: infra-apiserver-serving
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: infra-apiserver-serving
subjects:
- kind: ServiceAccount
  name: infra-apiserver
  namespace: "{{ .Release.Namespace }}"
{{- end }}
