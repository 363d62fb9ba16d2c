# Use cert-manager to issue the serving certificate. By default, the server issues its own.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
- patch: |
    - op: test
      path: /spec/template/spec/containers/0/args/9
      value: --serving-cert-secret=infra-system/infra-apiserver-serving
    - op: replace
      path: /spec/template/spec/containers/0/args/9
      value: --tls-cert-file=/etc/infra-apiserver/serving/tls.crt
    - op: test
      path: /spec/template/spec/containers/0/args/10
      value: --serving-cert-apiservice=v1alpha1.socialweb.computer,v1alpha1.hosting.socialweb.computer
    - op: replace
      path: /spec/template/spec/containers/0/args/10
      value: --tls-private-key-file=/etc/infra-apiserver/serving/tls.key
    - op: add
      path: /spec/template/spec/containers/0/volumeMounts/-
      value:
        mountPath: /etc/infra-apiserver/serving
        name: serving-certificate
        readOnly: true
    - op: add
      path: /spec/template/spec/volumes/-
      value:
        name: serving-certificate
        secret:
          defaultMode: 288
          items:
          - key: tls.crt
            path: tls.crt
          - key: tls.key
            path: tls.key
          secretName: infra-apiserver-serving
  target:
    kind: Deployment
    name: infra-apiserver
- patch: |
    - op: add
      path: /metadata/annotations
      value:
        cert-manager.io/inject-ca-from: infra-system/infra-apiserver-serving
  target:
    kind: APIService
    name: v1alpha1.socialweb.computer
- patch: |
    - op: add
      path: /metadata/annotations
      value:
        cert-manager.io/inject-ca-from: infra-system/infra-apiserver-serving
  target:
    kind: APIService
    name: v1alpha1.hosting.socialweb.computer
- patch: |
    $patch: delete
    apiVersion: v1
    kind: Secret
    metadata:
      name: infra-apiserver-serving
      namespace: infra-system
- patch: |
    $patch: delete
    apiVersion: rbac.authorization.k8s.io/v1
    kind: Role
    metadata:
      name: infra-apiserver-serving
      namespace: infra-system
- patch: |
    $patch: delete
    apiVersion: rbac.authorization.k8s.io/v1
    kind: RoleBinding
    metadata:
      name: infra-apiserver-serving
      namespace: infra-system
- patch: |
    $patch: delete
    apiVersion: rbac.authorization.k8s.io/v1
    kind: ClusterRole
    metadata:
      name: infra-apiserver-serving
- patch: |
    $patch: delete
    apiVersion: rbac.authorization.k8s.io/v1
    kind: ClusterRoleBinding
    metadata:
      name: infra-apiserver-serving
resources:
- cert-manager.yaml
