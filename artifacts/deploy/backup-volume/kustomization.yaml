# The volume that the component backups mounts. Apply it separately, because `kubectl delete -k`
# deletes everything that a kustomization includes.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- backups.yaml
