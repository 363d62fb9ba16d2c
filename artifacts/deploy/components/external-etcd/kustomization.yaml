# Use your own etcd with mutual TLS. Set its URLs by patching the variable ETCD_SERVERS, and put
# ca.crt, tls.crt and tls.key into the Secret infra-apiserver-etcd-client.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
- patch: |
    - op: replace
      path: /spec/template/spec/containers/0/env/0/value
      value: https://etcd.example.com:2379
  target:
    kind: Deployment
    name: infra-apiserver
