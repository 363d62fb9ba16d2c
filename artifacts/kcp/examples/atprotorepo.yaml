# The account that stores the records of this workspace's objects.
apiVersion: socialweb.computer/v1alpha1
kind: AtprotoRepo
metadata:
  name: mine
spec:
  did: did:plc:aaaaaaaaaaaaaaaaaaaaaaaa
  credentialsRef:
    name: mine
  default: true
