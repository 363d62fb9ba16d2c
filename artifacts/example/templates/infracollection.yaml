# Serves each of an account's computer.socialweb.infra records as an Infra. The account is
# read-only, so its contracts run only if a user with the "execute" verb on this collection sets
# execution: Follow.
apiVersion: socialweb.computer/v1alpha1
kind: InfraCollection
metadata:
  name: theirs
spec:
  repoRef:
    name: theirs
  # The record web appears as theirs-web, so the account cannot take the names of your own objects.
  namePrefix: theirs-
  maxItems: 200
