# Written by `make generate` from the Helm chart.
# Signs the CA certificate once.
apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  labels:
    app.kubernetes.io/component: apiserver
    app.kubernetes.io/name: infra-apiserver
  name: infra-apiserver-selfsigned
  namespace: "infra-system"
spec:
  selfSigned: {}
---
# The CA. Its key is not rotated, so that the caBundle remains valid.
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  labels:
    app.kubernetes.io/component: apiserver
    app.kubernetes.io/name: infra-apiserver
  name: infra-apiserver-ca
  namespace: "infra-system"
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
---
apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  labels:
    app.kubernetes.io/component: apiserver
    app.kubernetes.io/name: infra-apiserver
  name: infra-apiserver-ca
  namespace: "infra-system"
spec:
  ca:
    secretName: infra-apiserver-ca
---
# The serving certificate. The server loads a renewed certificate without a restart.
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  labels:
    app.kubernetes.io/component: apiserver
    app.kubernetes.io/name: infra-apiserver
  name: infra-apiserver-serving
  namespace: "infra-system"
spec:
  dnsNames:
  - "infra-apiserver.infra-system.svc"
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
