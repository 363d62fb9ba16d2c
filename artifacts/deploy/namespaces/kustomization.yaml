# The namespaces contain the store's volume, the guests' backups and the credentials. Apply them
# separately, because `kubectl delete -k` deletes everything that a kustomization includes.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- namespace.yaml
- namespaces.yaml
