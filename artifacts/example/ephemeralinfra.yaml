# A deployment that ends when its contract is released or fails, or after two hours at most. Any
# remaining guest is then released, and the object and its record are deleted.
apiVersion: socialweb.computer/v1alpha1
kind: EphemeralInfra
metadata:
  name: nightly-build
spec:
  description: Builds what changed today
  ttlSeconds: 7200
  endWhen: Complete
  contracts:
  - name: builder
    state: Requested
    userData: |
      #cloud-config
      runcmd: [[/usr/bin/make, all]]
