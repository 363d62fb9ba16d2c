{{- $backups := .Values.backups | default dict }}
{{- if and .Values.controller.enabled $backups.enabled (not $backups.existingClaim) }}
---
# Contains the backups of guests' data. Helm and Argo CD keep the claim when you remove the release.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  annotations:
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    helm.sh/resource-policy: keep
  labels:
    app.kubernetes.io/component: controller
    app.kubernetes.io/name: infra-apiserver
  name: infra-backups
  namespace: "{{ .Release.Namespace }}"
spec:
  accessModes:
  - {{ $backups.accessMode | default "ReadWriteOnce" }}
  resources:
    requests:
      storage: {{ $backups.storage | default "100Gi" | quote }}
{{- with $backups.storageClassName }}
  storageClassName: {{ . | quote }}
{{- end }}
{{- end }}
