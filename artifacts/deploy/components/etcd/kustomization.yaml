# Run a single-member etcd alongside the server.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
- patch: |
    - op: replace
      path: /spec/template/spec/containers/0/env/0/value
      value: https://infra-apiserver-etcd.infra-system.svc:2379
  target:
    kind: Deployment
    name: infra-apiserver
resources:
- etcd.yaml
