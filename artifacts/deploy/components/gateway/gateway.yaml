# Written by `make generate` from the Helm chart.
# The backend for an Ingress or an HTTPRoute. Every controller replica serves it.
apiVersion: v1
kind: Service
metadata:
  labels:
    app.kubernetes.io/component: gateway
    app.kubernetes.io/name: infra-apiserver
  name: infra-gateway
  namespace: "infra-system"
spec:
  ports:
  - name: http
    port: 80
    protocol: TCP
    targetPort: gateway
  selector:
    app.kubernetes.io/component: controller
    app.kubernetes.io/name: infra-apiserver
---
# The port is open to all sources, because the gateway itself checks the tokens of private routes.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  labels:
    app.kubernetes.io/component: gateway
    app.kubernetes.io/name: infra-apiserver
  name: infra-gateway
  namespace: "infra-system"
spec:
  ingress:
  - ports:
    - port: 7480
      protocol: TCP
  podSelector:
    matchLabels:
      app.kubernetes.io/component: controller
      app.kubernetes.io/name: infra-apiserver
  policyTypes:
  - Ingress
