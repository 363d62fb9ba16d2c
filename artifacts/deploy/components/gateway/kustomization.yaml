# Serves the routes of deployments on every controller replica, behind the Service infra-gateway.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
- gateway.yaml
patches:
- target: {kind: Deployment, name: infra-controller}
  patch: |
    - {op: add, path: /spec/template/spec/containers/0/args/-, value: "--gateway-listen=:7480"}
    - {op: add, path: /spec/template/spec/containers/0/ports/-, value: {containerPort: 7480, name: gateway, protocol: TCP}}
