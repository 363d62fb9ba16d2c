apiVersion: socialweb.computer/v1alpha1
kind: {{ .Values.kind }}
metadata:
  name: {{ .Release.Name }}
spec:
  private: false
  {{- if eq .Values.kind "EphemeralInfra" }}
  ttlSecondsAfterFinished: 3600
  {{- end }}
  contracts:
  - name: web
    state: Requested
    {{- if eq .Values.kind "Infra" }}
    replace: OnChange
    {{- end }}
    image: {{ .Values.image }}
    userData: {{ .Values.userData | quote }}
  {{- with .Values.check }}
  checks:
  - contract: web
    exec:
      command: {{ toJson . }}
  {{- end }}
