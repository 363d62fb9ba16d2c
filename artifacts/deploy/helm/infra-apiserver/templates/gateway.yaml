{{- if and .Values.controller.enabled (.Values.gateway | default dict).enabled }}
---
# The backend for an Ingress or an HTTPRoute. Every controller replica serves it.
apiVersion: v1
kind: Service
metadata:
  labels:
    app.kubernetes.io/component: gateway
    app.kubernetes.io/name: infra-apiserver
  name: infra-gateway
  namespace: "{{ .Release.Namespace }}"
spec:
  ports:
  - name: http
    port: 80
    protocol: TCP
    targetPort: gateway
{{- range .Values.gateway.tcpPorts }}
  - name: tcp-{{ int . }}
    port: {{ int . }}
    protocol: TCP
{{- end }}
  selector:
    app.kubernetes.io/component: controller
    app.kubernetes.io/name: infra-apiserver
{{- if .Values.networkPolicy.enabled }}
---
# The port is open to all sources, because the gateway itself checks the tokens of private routes.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  labels:
    app.kubernetes.io/component: gateway
    app.kubernetes.io/name: infra-apiserver
  name: infra-gateway
  namespace: "{{ .Release.Namespace }}"
spec:
  ingress:
  - ports:
    - port: 7480
      protocol: TCP
{{- range .Values.gateway.tcpPorts }}
    - port: {{ int . }}
      protocol: TCP
{{- end }}
  podSelector:
    matchLabels:
      app.kubernetes.io/component: controller
      app.kubernetes.io/name: infra-apiserver
  policyTypes:
  - Ingress
{{- end }}
{{- end }}
