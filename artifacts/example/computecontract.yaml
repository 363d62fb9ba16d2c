# A standalone contract for a fulfiller to claim. Set spec.release to release it. It is deleted
# one hour after it becomes Released or Failed.
apiVersion: socialweb.computer/v1alpha1
kind: ComputeContract
metadata:
  name: scratch
spec:
  vmName: scratch.example
  image: https://images.example/debian-13.qcow2
  resources:
    cpu: "2"
    memory: 4Gi
    storage: 20Gi
  ttlSecondsAfterFinished: 3600
