# Resources common to all installations. The base does not include etcd, so combine it with a
# component, as ../default does. Apply ../namespaces first.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- quota.yaml
- serviceaccount.yaml
- rbac.yaml
- serving-certificate.yaml
- roles.yaml
- deployment.yaml
- service.yaml
- poddisruptionbudget.yaml
- networkpolicy.yaml
- apiservice.yaml
- controller-rbac.yaml
- controller.yaml
