# Rejects requests for guests with more than 8 CPUs. If a contract omits cpu, the host chooses.
# Apply it to a cluster. The dev server and the standalone service have no admission policies.
#
# This policy enforces the limit. Every guest requires a new ComputeContract, even if the request
# comes from an edit of the record. The size of a ComputeContract is immutable, so the policy matches
# only CREATE. It therefore never blocks a release, a deletion or a change of finalizers.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: guest-size
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - apiGroups: [socialweb.computer]
      apiVersions: [v1alpha1]
      resources: [computecontracts]
      operations: [CREATE]
  validations:
  - expression: quantity(string(object.?spec.?resources.?cpu.orValue('0'))).compareTo(quantity('8')) <= 0
    message: spec.resources.cpu must be at most 8
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: guest-size
spec:
  policyName: guest-size
  validationActions: [Deny]
---
# This optional policy makes kubectl report the error at once. It does not see edits of the record,
# so it must tolerate deployments that already exceed the limit.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: guest-size-early
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
    - apiGroups: [socialweb.computer]
      apiVersions: [v1alpha1]
      resources: [infras, ephemeralinfras]
      operations: [CREATE, UPDATE]
  matchConditions:
  # A deletion hangs if the controller cannot remove its finalizer.
  - name: exempt-finalizers-and-other-metadata
    expression: oldObject == null || object.spec != oldObject.spec
  variables:
  - name: before
    expression: "oldObject == null ? [] : oldObject.spec.?contracts.orValue([])"
  # Select only the contracts that become Requested or change their size, so that releases are exempt.
  - name: requests
    expression: >-
      object.spec.?contracts.orValue([]).filter(c, c.?state.orValue('') == 'Requested' &&
        !variables.before.exists(b, b.name == c.name && b.?state == c.?state && b.?resources == c.?resources))
  validations:
  - expression: variables.requests.all(c, quantity(string(c.?resources.?cpu.orValue('0'))).compareTo(quantity('8')) <= 0)
    message: resources.cpu of a requested contract must be at most 8
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: guest-size-early
spec:
  policyName: guest-size-early
  validationActions: [Deny]
