# Written by `make generate` from the Helm chart.
# A policy cannot select the control plane's address, so the serving port is open to all sources.
# The server authenticates every client. It can connect to etcd, the cluster, admission webhooks
# and any PDS. Link-local addresses, such as a cloud metadata service, are blocked except for DNS.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  labels:
    app.kubernetes.io/component: apiserver
    app.kubernetes.io/name: infra-apiserver
  name: infra-apiserver
  namespace: "infra-system"
spec:
  egress:
  - ports:
    - port: 53
      protocol: UDP
    - port: 53
      protocol: TCP
  - to:
    - ipBlock:
        cidr: 0.0.0.0/0
        except:
        - 169.254.0.0/16
    - ipBlock:
        cidr: ::/0
        except:
        - fe80::/10
        - fd00:ec2::254/128
  ingress:
  - ports:
    - port: 8443
      protocol: TCP
  podSelector:
    matchLabels:
      app.kubernetes.io/component: apiserver
      app.kubernetes.io/name: infra-apiserver
  policyTypes:
  - Ingress
  - Egress
