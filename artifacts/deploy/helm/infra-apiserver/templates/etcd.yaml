{{- if and .Values.etcd.enabled (not .Values.database.secretName) }}
---
apiVersion: v1
automountServiceAccountToken: false
kind: ServiceAccount
metadata:
  labels:
    app.kubernetes.io/component: etcd
    app.kubernetes.io/name: infra-apiserver
  name: infra-apiserver-etcd
  namespace: "{{ .Release.Namespace }}"
---
# The CA, certificate and key for etcd. The init container populates this Secret.
apiVersion: v1
kind: Secret
metadata:
  labels:
    app.kubernetes.io/component: etcd
    app.kubernetes.io/name: infra-apiserver
  name: infra-apiserver-etcd-server
  namespace: "{{ .Release.Namespace }}"
type: Opaque
---
# The API server's client certificate for etcd. The init container populates this Secret.
apiVersion: v1
kind: Secret
metadata:
  labels:
    app.kubernetes.io/component: etcd
    app.kubernetes.io/name: infra-apiserver
  name: infra-apiserver-etcd-client
  namespace: "{{ .Release.Namespace }}"
type: Opaque
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  labels:
    app.kubernetes.io/component: apiserver
    app.kubernetes.io/name: infra-apiserver
  name: infra-apiserver-etcd
  namespace: "{{ .Release.Namespace }}"
rules:
- apiGroups:
  - ""
  resourceNames:
  - infra-apiserver-etcd-client
  - infra-apiserver-etcd-server
  resources:
  - secrets
  verbs:
  - get
  - update
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  labels:
    app.kubernetes.io/component: apiserver
    app.kubernetes.io/name: infra-apiserver
  name: infra-apiserver-etcd
  namespace: "{{ .Release.Namespace }}"
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: infra-apiserver-etcd
subjects:
- kind: ServiceAccount
  name: infra-apiserver-etcd
  namespace: "{{ .Release.Namespace }}"
---
apiVersion: v1
kind: Service
metadata:
  labels:
    app.kubernetes.io/component: etcd
    app.kubernetes.io/name: infra-apiserver
  name: infra-apiserver-etcd
  namespace: "{{ .Release.Namespace }}"
spec:
  clusterIP: None
  ports:
  - name: client
    port: 2379
    protocol: TCP
    targetPort: client
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/component: etcd
    app.kubernetes.io/name: infra-apiserver
---
# A single-member etcd. Reads and writes fail while its node is unavailable. For more members, run
# your own etcd and use the external-etcd component. Changes to the pod template take effect when
# you delete the pod.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  labels:
    app.kubernetes.io/component: etcd
    app.kubernetes.io/name: infra-apiserver
  name: infra-apiserver-etcd
  namespace: "{{ .Release.Namespace }}"
spec:
  replicas: 1
  selector:
    matchLabels:
      app.kubernetes.io/component: etcd
      app.kubernetes.io/name: infra-apiserver
  serviceName: infra-apiserver-etcd
  template:
    metadata:
      labels:
        app.kubernetes.io/component: etcd
        app.kubernetes.io/name: infra-apiserver
    spec:
      automountServiceAccountToken: false
      containers:
      - args:
        - --name=infra-apiserver-etcd
        - --data-dir=/var/lib/etcd/data
        - --listen-client-urls=https://0.0.0.0:2379
        - "--advertise-client-urls=https://infra-apiserver-etcd.{{ .Release.Namespace }}.svc:2379"
        # A single member has no peers.
        - --listen-peer-urls=http://127.0.0.1:2380
        - --initial-advertise-peer-urls=http://127.0.0.1:2380
        - --initial-cluster=infra-apiserver-etcd=http://127.0.0.1:2380
        - --listen-metrics-urls=http://0.0.0.0:2381
        - --client-cert-auth=true
        - --trusted-ca-file=/certificates/ca.crt
        - --cert-file=/certificates/tls.crt
        - --key-file=/certificates/tls.key
        - --quota-backend-bytes=4294967296
        command:
        - etcd
        image: {{ .Values.etcd.image | quote }}
        livenessProbe:
          failureThreshold: 6
          httpGet:
            path: /livez
            port: health
            scheme: HTTP
          periodSeconds: 10
          timeoutSeconds: 5
        name: etcd
        ports:
        - containerPort: 2379
          name: client
          protocol: TCP
        - containerPort: 2381
          name: health
          protocol: TCP
        readinessProbe:
          failureThreshold: 3
          httpGet:
            path: /readyz
            port: health
            scheme: HTTP
          periodSeconds: 5
          timeoutSeconds: 5
{{- with .Values.etcd.resources }}
        resources:
          {{- toYaml . | nindent 10 }}
{{- end }}
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
        startupProbe:
          failureThreshold: 120
          httpGet:
            path: /readyz
            port: health
            scheme: HTTP
          periodSeconds: 5
          timeoutSeconds: 5
        volumeMounts:
        - mountPath: /certificates
          name: certificates
          readOnly: true
        - mountPath: /var/lib/etcd
          name: data
      # Refills the two Secrets if a tool replaces them with their empty manifests.
      - args:
        - etcd-certificates
        - --keep
        - "--namespace={{ .Release.Namespace }}"
        - --server-secret=infra-apiserver-etcd-server
        - --client-secret=infra-apiserver-etcd-client
        image: {{ include "infra-apiserver.image" . }}
        name: keep-certificates
        resources:
          limits:
            memory: 128Mi
          requests:
            cpu: 10m
            memory: 64Mi
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
        volumeMounts:
        - mountPath: /var/run/secrets/kubernetes.io/serviceaccount
          name: token
          readOnly: true
{{- with .Values.imagePullSecrets }}
      imagePullSecrets:
        {{- toYaml . | nindent 8 }}
{{- end }}
      # Generates any missing data in the two Secrets and copies etcd's files to a volume. A Secret
      # volume would be mounted before the Secret is populated.
      initContainers:
      - args:
        - etcd-certificates
        - "--namespace={{ .Release.Namespace }}"
        - --server-secret=infra-apiserver-etcd-server
        - --client-secret=infra-apiserver-etcd-client
        - "--names=infra-apiserver-etcd.{{ .Release.Namespace }}.svc,infra-apiserver-etcd"
        - --dir=/certificates
        image: {{ include "infra-apiserver.image" . }}
        name: certificates
        resources:
          limits:
            memory: 128Mi
          requests:
            cpu: 10m
            memory: 64Mi
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
        volumeMounts:
        - mountPath: /certificates
          name: certificates
        - mountPath: /var/run/secrets/kubernetes.io/serviceaccount
          name: token
          readOnly: true
{{- with .Values.nodeSelector }}
      nodeSelector:
        {{- toYaml . | nindent 8 }}
{{- end }}
      priorityClassName: {{ .Values.priorityClassName | quote }}
      securityContext:
{{- with .Values.runAsUser }}
        fsGroup: {{ . | int64 }}
        runAsGroup: {{ . | int64 }}
        runAsUser: {{ . | int64 }}
{{- end }}
        # Do not make the files group-readable once etcd owns them.
        fsGroupChangePolicy: OnRootMismatch
        runAsNonRoot: true
        seccompProfile:
          type: RuntimeDefault
      serviceAccountName: infra-apiserver-etcd
      # On SIGTERM, etcd rejects requests and waits 7 s for watches that never finish. Acknowledged
      # writes are already on disk.
      terminationGracePeriodSeconds: 2
{{- with .Values.tolerations }}
      tolerations:
        {{- toYaml . | nindent 8 }}
{{- end }}
      volumes:
      - emptyDir:
          medium: Memory
          sizeLimit: 1Mi
        name: certificates
      # The other containers use this token to read the CA key, which etcd does not need.
      - name: token
        projected:
          sources:
          - serviceAccountToken:
              expirationSeconds: 3607
              path: token
          - configMap:
              items:
              - key: ca.crt
                path: ca.crt
              name: kube-root-ca.crt
  # The pod uses the server's image, so a rolling update would restart the only etcd member on every
  # server upgrade.
  updateStrategy:
    type: OnDelete
  volumeClaimTemplates:
  - metadata:
      name: data
    spec:
      accessModes:
      - ReadWriteOnce
      resources:
        requests:
          storage: {{ .Values.etcd.storage | quote }}
{{- with .Values.etcd.storageClassName }}
      storageClassName: {{ . | quote }}
{{- end }}
{{- if .Values.networkPolicy.enabled }}
---
# Allows traffic from the API server and probes.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  labels:
    app.kubernetes.io/component: etcd
    app.kubernetes.io/name: infra-apiserver
  name: infra-apiserver-etcd
  namespace: "{{ .Release.Namespace }}"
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
  - from:
    - podSelector:
        matchLabels:
          app.kubernetes.io/component: apiserver
          app.kubernetes.io/name: infra-apiserver
    ports:
    - port: 2379
      protocol: TCP
  - ports:
    - port: 2381
      protocol: TCP
  podSelector:
    matchLabels:
      app.kubernetes.io/component: etcd
      app.kubernetes.io/name: infra-apiserver
  policyTypes:
  - Ingress
  - Egress
{{- end }}
{{- end }}
