# A complete in-cluster installation, with a certificate that the server renews itself.
# Apply ../namespaces first.
apiVersion: kustomize.config.k8s.io/v1beta1
components:
- ../components/etcd
kind: Kustomization
resources:
- ../base
