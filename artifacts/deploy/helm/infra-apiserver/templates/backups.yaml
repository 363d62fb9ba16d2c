{{- $backups := .Values.backups | default dict }}
{{- $mode := $backups.accessMode | default "ReadWriteOnce" }}
{{- if and .Values.controller.enabled $backups.s3SecretName (not $backups.enabled) }}
{{- /* Without the volume, a contract whose backups are there would find none, and start empty. */}}
{{- with lookup "v1" "PersistentVolumeClaim" .Release.Namespace ($backups.existingClaim | default "infra-backups") }}
{{- if not .metadata.deletionTimestamp }}
{{- fail (printf "backups.enabled false: the claim %s can contain backups that the bucket lacks; set backups.enabled, or copy the backups to the bucket and delete the claim" .metadata.name) }}
{{- end }}
{{- end }}
{{- end }}
{{- if and .Values.controller.enabled $backups.enabled }}
{{- /* The cluster would refuse to change the claim, but Helm would still change the controller. */}}
{{- with lookup "v1" "PersistentVolumeClaim" .Release.Namespace ($backups.existingClaim | default "infra-backups") }}
{{- $remedy := "keep the claim's value, or copy the backups to a new claim and name it in backups.existingClaim" }}
{{- $oneReplicaOnExistingClaim := and $backups.existingClaim (eq $mode "ReadWriteOnce") }}
{{- if not (or (has $mode .spec.accessModes) $oneReplicaOnExistingClaim) }}
{{- fail (printf "backups.accessMode %s: the claim %s has the mode %s, which cannot change; %s" $mode .metadata.name (join ", " .spec.accessModes) $remedy) }}
{{- end }}
{{- $class := .spec.storageClassName | default "" }}
{{- if and (not $backups.existingClaim) $class (ne ($backups.storageClassName | default $class) $class) }}
{{- fail (printf "backups.storageClassName %s: the claim %s has the class %s, which cannot change; %s" $backups.storageClassName .metadata.name $class $remedy) }}
{{- end }}
{{- end }}
{{- end }}
{{- if and .Values.controller.enabled $backups.enabled (not $backups.existingClaim) }}
---
# Contains the backups of guests' data. Helm, Flux and Argo CD keep the claim when you remove the release.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  annotations:
    {{- include "infra-apiserver.keep" . | nindent 4 }}
  labels:
    app.kubernetes.io/component: controller
    app.kubernetes.io/name: infra-apiserver
  name: infra-backups
  namespace: "{{ .Release.Namespace }}"
spec:
  accessModes:
  - {{ $mode }}
  resources:
    requests:
      storage: {{ $backups.storage | default "100Gi" | quote }}
{{- with $backups.storageClassName }}
  storageClassName: {{ . | quote }}
{{- end }}
{{- end }}
