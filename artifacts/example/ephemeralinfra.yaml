# A job that ends when its guest powers itself off, or after ten minutes at most. The object then
# remains for an hour, so that you can read the output with `kubectl infra logs hello`.
apiVersion: socialweb.computer/v1alpha1
kind: EphemeralInfra
metadata:
  name: hello
spec:
  private: true
  ttlSeconds: 600
  ttlSecondsAfterFinished: 3600
  contracts:
  - name: job
    state: Requested
    userData: |
      #cloud-config
      runcmd: [echo Hello from a guest]
      power_state: {mode: poweroff}
