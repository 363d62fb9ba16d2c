# Add this directory to `components`, so that deployments refer to the names that a secretGenerator produces.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
configurations:
- name-references.yaml
