{{- if .Values.credentials.createNamespace }}
---
# Contains account credentials as Secrets named <workspace>.<name>. The server can read every
# Secret in this namespace, so store nothing else here.
apiVersion: v1
kind: Namespace
metadata:
  annotations:
    {{- include "infra-apiserver.keep" . | nindent 4 }}
  labels:
    app.kubernetes.io/name: infra-apiserver
  name: "{{ .Values.credentials.namespace }}"
spec: {}
{{- end }}
