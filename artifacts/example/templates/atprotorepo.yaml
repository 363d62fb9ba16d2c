# Two accounts. The first is yours, and stores the records of objects that do not specify a
# repository. Put its app password in a Secret in the credentials namespace:
#
#   kubectl -n infra-credentials create secret generic default.mine \
#     --from-literal=identifier=did:plc:aaaaaaaaaaaaaaaaaaaaaaaa --from-file=password=FILE
apiVersion: socialweb.computer/v1alpha1
kind: AtprotoRepo
metadata:
  name: mine
spec:
  did: did:plc:aaaaaaaaaaaaaaaaaaaaaaaa
  credentialsRef:
    name: mine
  default: true
  # In a cluster with Argo CD, add this line. Otherwise an outage of the PDS stops all Applications.
  # staleReads: Allow
---
# The second account belongs to another user. It is read-only, and its contracts do not run here.
# While its PDS is down, its objects appear as they were last seen.
apiVersion: socialweb.computer/v1alpha1
kind: AtprotoRepo
metadata:
  name: theirs
spec:
  did: did:plc:bbbbbbbbbbbbbbbbbbbbbbbb
  access: Read
