# Serves an account's computer.socialweb.ephemeralInfra records. With ObserveOnly, their contracts
# do not run, regardless of the level of access to the repository.
apiVersion: socialweb.computer/v1alpha1
kind: EphemeralInfraCollection
metadata:
  name: theirs
spec:
  repoRef:
    name: theirs
  # The record web appears as theirs-web, so the account cannot take the names of your own objects.
  namePrefix: theirs-
  execution: ObserveOnly
