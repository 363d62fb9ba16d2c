# Mounts the volume of ../../backup-volume for the backups of guests' data. Only one node can mount the
# volume, so the controller has one replica, which stops before its successor starts.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
- target: {kind: Deployment, name: infra-controller}
  patch: |
    - {op: add, path: /spec/template/spec/containers/0/args/-, value: --backup-dir=/var/lib/infra-backups}
- patch: |
    apiVersion: apps/v1
    kind: Deployment
    metadata: {name: infra-controller, namespace: infra-system}
    spec:
      replicas: 1
      strategy:
        type: RollingUpdate
        rollingUpdate: {maxSurge: 0, maxUnavailable: 1}
      template:
        spec:
          containers:
          - name: controller
            volumeMounts:
            - {name: infra-backups, mountPath: /var/lib/infra-backups}
          securityContext:
            fsGroupChangePolicy: OnRootMismatch
          volumes:
          - name: infra-backups
            persistentVolumeClaim: {claimName: infra-backups}
