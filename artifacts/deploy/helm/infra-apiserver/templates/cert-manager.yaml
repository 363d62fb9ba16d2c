{{- if .Values.certManager.enabled }}
---
# Signs the CA certificate once.
apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  labels:
    app.kubernetes.io/component: apiserver
    app.kubernetes.io/name: infra-apiserver
  name: infra-apiserver-selfsigned
  namespace: "{{ .Release.Namespace }}"
spec:
  selfSigned: {}
{{- end }}
{{- if .Values.certManager.enabled }}
---
# The CA. Its key is not rotated, so that the caBundle remains valid.
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  labels:
    app.kubernetes.io/component: apiserver
    app.kubernetes.io/name: infra-apiserver
  name: infra-apiserver-ca
  namespace: "{{ .Release.Namespace }}"
spec:
  commonName: infra-apiserver-ca
  duration: 87600h0m0s
  isCA: true
  issuerRef:
    group: cert-manager.io
    kind: Issuer
    name: infra-apiserver-selfsigned
  privateKey:
    algorithm: ECDSA
    rotationPolicy: Never
    size: 256
  secretName: infra-apiserver-ca
{{- end }}
{{- if .Values.certManager.enabled }}
---
apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  labels:
    app.kubernetes.io/component: apiserver
    app.kubernetes.io/name: infra-apiserver
  name: infra-apiserver-ca
  namespace: "{{ .Release.Namespace }}"
spec:
  ca:
    secretName: infra-apiserver-ca
{{- end }}
{{- if .Values.certManager.enabled }}
---
# The serving certificate. The server loads a renewed certificate without a restart.
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  labels:
    app.kubernetes.io/component: apiserver
    app.kubernetes.io/name: infra-apiserver
  name: infra-apiserver-serving
  namespace: "{{ .Release.Namespace }}"
spec:
  dnsNames:
  - "infra-apiserver.{{ .Release.Namespace }}.svc"
  duration: 2160h0m0s
  issuerRef:
    group: cert-manager.io
    kind: Issuer
    name: infra-apiserver-ca
  privateKey:
    algorithm: ECDSA
    rotationPolicy: Always
    size: 256
  renewBefore: 720h0m0s
  secretName: infra-apiserver-serving
  usages:
  - server auth
  - digital signature
{{- end }}
