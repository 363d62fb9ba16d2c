# Account credentials, in the namespace set by --credentials-kcp-namespace. Use an app password,
# not the account's main password.
apiVersion: v1
kind: Secret
metadata:
  name: mine
  namespace: default
  labels:
    infra.socialweb.computer/credentials: "true"
type: Opaque
stringData:
  identifier: did:plc:aaaaaaaaaaaaaaaaaaaaaaaa
  password: xxxx-xxxx-xxxx-xxxx
