# One guest without a deployment, with the host's default image and size. Set spec.release to end
# the guest. The object is deleted one hour after it becomes Released or Failed.
apiVersion: socialweb.computer/v1alpha1
kind: ComputeContract
metadata:
  name: scratch
spec:
  vmName: scratch
  ttlSecondsAfterFinished: 3600
