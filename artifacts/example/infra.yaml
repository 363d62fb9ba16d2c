# A deployment with two contracts. "web" is requested, so the ComputeContract infra-shop-web is
# created for it. "db" is staged until you set its state to Requested. Everything but secrets is
# public in the record at://<did>/computer.socialweb.infra/shop. No guest is requested for "web"
# until the Secret shop-web exists. Create it, or remove spec.secrets; `kubectl infra tree shop`
# shows where the requester looks for it.
apiVersion: socialweb.computer/v1alpha1
kind: Infra
metadata:
  name: shop
spec:
  description: The shop and its database
  contracts:
  - name: web
    state: Requested
    vmName: web.shop.example
    policy: cheapest
    vmReadyTimeoutSec: 600
  - name: db
    state: Staged
  secrets:
  - contract: web
    secretRef:
      name: shop-web
