# A deployment with two contracts. "web" is requested, so it gets a guest. "db" is only declared,
# until you run `kubectl infra request shop/db`. The description and the contracts are public in
# the record at://<did>/computer.socialweb.infra/shop.
apiVersion: socialweb.computer/v1alpha1
kind: Infra
metadata:
  name: shop
spec:
  description: The shop and its database
  contracts:
  - name: web
    state: Requested
  - name: db
    state: Staged
