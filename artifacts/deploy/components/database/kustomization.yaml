# Use PostgreSQL instead of etcd. Put the connection URI in the uri key of the Secret
# infra-apiserver-database. Other keys are mounted in /etc/infra-apiserver/database, where the URI
# can refer to them. List this component last.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
- patch: |
    - op: test
      path: /spec/template/spec/containers/0/args/2
      value: --etcd-servers=$(ETCD_SERVERS)
    - op: replace
      path: /spec/template/spec/containers/0/args/2
      value: --database=/etc/infra-apiserver/database/uri
    - op: remove
      path: /spec/template/spec/containers/0/args/3
    - op: remove
      path: /spec/template/spec/containers/0/args/3
    - op: remove
      path: /spec/template/spec/containers/0/args/3
    - op: remove
      path: /spec/template/spec/containers/0/env
    - op: replace
      path: /spec/template/spec/containers/0/volumeMounts/0
      value:
        mountPath: /etc/infra-apiserver/database
        name: database
        readOnly: true
    - op: replace
      path: /spec/template/spec/volumes/0
      value:
        name: database
        secret:
          defaultMode: 288
          secretName: infra-apiserver-database
  target:
    kind: Deployment
    name: infra-apiserver
