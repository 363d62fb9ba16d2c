{{- /* helm upgrade --reuse-values omits the defaults that an earlier release did not have. */}}
{{- $backups := .Values.backups | default dict }}
{{- $gateway := .Values.gateway | default dict }}
{{- $kcp := .Values.kcp | default dict }}
{{- $notify := .Values.notify | default dict }}
{{- $notifies := or $notify.secretName $notify.pingSecretName }}
{{- if .Values.controller.enabled }}
---
# The controller reconciles contracts. One replica is the leader and the other is on standby. It
# does not need the server's priority class, because no cluster operation depends on it.
apiVersion: apps/v1
kind: Deployment
metadata:
  labels:
    app.kubernetes.io/component: controller
    app.kubernetes.io/name: infra-apiserver
  name: infra-controller
  namespace: "{{ .Release.Namespace }}"
spec:
{{- if and $backups.enabled (ne ($backups.accessMode | default "") "ReadWriteMany") }}
  # Only one node can mount the backups' volume, so the only replica stops before its successor starts.
  # The strategy Recreate does the same, but server-side apply cannot switch a Deployment to it.
  replicas: {{ min 1 .Values.controller.replicas }}
  strategy:
    rollingUpdate:
      maxSurge: 0
      maxUnavailable: 1
    type: RollingUpdate
{{- else }}
  replicas: {{ .Values.controller.replicas }}
{{- end }}
  selector:
    matchLabels:
      app.kubernetes.io/component: controller
      app.kubernetes.io/name: infra-apiserver
  template:
    metadata:
{{- with .Values.controller.podAnnotations }}
      annotations:
        {{- toYaml . | nindent 8 }}
{{- end }}
      labels:
        app.kubernetes.io/component: controller
        app.kubernetes.io/name: infra-apiserver
    spec:
      automountServiceAccountToken: true
      containers:
      - args:
        - --health-address=:8080
        - "--leader-elect-resource-namespace={{ .Release.Namespace }}"
{{- if $backups.enabled }}
        - --backup-dir=/var/lib/infra-backups
{{- end }}
{{- if $backups.s3SecretName }}
        - --backup-s3-config=/etc/infra-backup-s3
{{- end }}
{{- with $backups.workspaceMaxBytes }}
        - "--workspace-max-backup-bytes={{ . }}"
{{- end }}
{{- if $gateway.enabled }}
        - --gateway-listen=:7480
{{- with $gateway.trustedProxies }}
        - "--gateway-trusted-proxies={{ join "," . }}"
{{- end }}
{{- range $gateway.tcpPorts }}
        - "--gateway-tcp-ports={{ int . }}"
{{- end }}
{{- with $gateway.maxRequests }}
        - "--gateway-max-requests={{ int . }}"
{{- end }}
{{- with $gateway.routeConcurrency }}
        - "--gateway-route-concurrency={{ int . }}"
{{- end }}
{{- with $gateway.bufferMiB }}
        - "--gateway-buffer-mib={{ int . }}"
{{- end }}
{{- with $gateway.stallTimeout }}
        - "--gateway-stall-timeout={{ . }}"
{{- end }}
{{- end }}
{{- if $kcp.enabled }}
        - --workspaces
        - --server-kubeconfig=/etc/kcp/server.kubeconfig
        - --kcp-kubeconfig=/etc/kcp/provider.kubeconfig
{{- end }}
{{- if $notify.secretName }}
        - --notify-url-file=/etc/infra-notify/url
        - "--notify-format={{ $notify.format | default "text" }}"
{{- end }}
{{- if $notify.pingSecretName }}
        - --notify-ping-url-file=/etc/infra-notify/ping-url
{{- end }}
{{- with .Values.controller.extraArgs }}
        {{- toYaml . | nindent 8 }}
{{- end }}
        command:
        - /infra-controller
        image: {{ include "infra-apiserver.image" . }}
        livenessProbe:
          failureThreshold: 3
          httpGet:
            path: /livez
            port: metrics
            scheme: HTTP
          periodSeconds: 10
          timeoutSeconds: 5
        name: controller
        ports:
        - containerPort: 8080
          name: metrics
          protocol: TCP
{{- if $gateway.enabled }}
        - containerPort: 7480
          name: gateway
          protocol: TCP
{{- end }}
        readinessProbe:
          failureThreshold: 3
          httpGet:
            path: /readyz
            port: metrics
            scheme: HTTP
          periodSeconds: 10
          timeoutSeconds: 5
{{- with deepCopy (.Values.controller.resources | default dict) }}
{{- /* helm upgrade --reuse-values keeps the earlier default of 512Mi, but the gateway's requests can hold about 1.5Gi. */}}
{{- if and $gateway.enabled (eq (toString (.limits | default dict).memory) "512Mi") }}
{{- $_ := set .limits "memory" "3Gi" }}
{{- end }}
        resources:
          {{- toYaml . | nindent 10 }}
{{- end }}
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
{{- if or $backups.enabled $backups.s3SecretName $kcp.enabled $notifies .Values.controller.extraVolumeMounts }}
        volumeMounts:
{{- end }}
{{- if $backups.enabled }}
        - mountPath: /var/lib/infra-backups
          name: infra-backups
{{- end }}
{{- if $backups.s3SecretName }}
        - mountPath: /etc/infra-backup-s3
          name: infra-backup-s3
          readOnly: true
{{- end }}
{{- if $kcp.enabled }}
        - mountPath: /etc/kcp
          name: kcp
          readOnly: true
{{- end }}
{{- if $notifies }}
        - mountPath: /etc/infra-notify
          name: infra-notify
          readOnly: true
{{- end }}
{{- with .Values.controller.extraVolumeMounts }}
        {{- toYaml . | nindent 8 }}
{{- end }}
{{- with .Values.imagePullSecrets }}
      imagePullSecrets:
        {{- toYaml . | nindent 8 }}
{{- end }}
{{- with .Values.nodeSelector }}
      nodeSelector:
        {{- toYaml . | nindent 8 }}
{{- end }}
      securityContext:
{{- with .Values.runAsUser }}
        fsGroup: {{ . | int64 }}
        runAsGroup: {{ . | int64 }}
        runAsUser: {{ . | int64 }}
{{- end }}
{{- if $backups.enabled }}
        # Otherwise, the kubelet changes the group of every backup file at each start.
        fsGroupChangePolicy: OnRootMismatch
{{- end }}
        runAsNonRoot: true
        seccompProfile:
          type: RuntimeDefault
      serviceAccountName: infra-controller
      # Time to finish current work and release the Lease.
      terminationGracePeriodSeconds: 30
{{- with .Values.tolerations }}
      tolerations:
        {{- toYaml . | nindent 8 }}
{{- end }}
      topologySpreadConstraints:
      - labelSelector:
          matchLabels:
            app.kubernetes.io/component: controller
            app.kubernetes.io/name: infra-apiserver
        matchLabelKeys:
        - pod-template-hash
        maxSkew: 1
        topologyKey: kubernetes.io/hostname
        whenUnsatisfiable: ScheduleAnyway
      - labelSelector:
          matchLabels:
            app.kubernetes.io/component: controller
            app.kubernetes.io/name: infra-apiserver
        matchLabelKeys:
        - pod-template-hash
        maxSkew: 1
        topologyKey: topology.kubernetes.io/zone
        whenUnsatisfiable: ScheduleAnyway
{{- if or $backups.enabled $backups.s3SecretName $kcp.enabled $notifies .Values.controller.extraVolumes }}
      volumes:
{{- end }}
{{- if $backups.enabled }}
      - name: infra-backups
        persistentVolumeClaim:
          claimName: {{ $backups.existingClaim | default "infra-backups" | quote }}
{{- end }}
{{- with $backups.s3SecretName }}
      # A missing Secret stops backups and restores. It must not stop the guests' heartbeats.
      - name: infra-backup-s3
        secret:
          optional: true
          secretName: {{ . | quote }}
{{- end }}
{{- if $kcp.enabled }}
      - name: kcp
        projected:
          sources:
          - secret:
              name: {{ $kcp.secretName | default "kcp" | quote }}
          - secret:
              items:
              - key: ca.crt
                path: serving-ca.crt
              name: infra-apiserver-serving
{{- end }}
{{- if $notifies }}
      # A missing Secret is reported as a problem. It must not stop the guests' heartbeats.
      - name: infra-notify
        projected:
          sources:
{{- range $path, $secret := dict "url" $notify.secretName "ping-url" $notify.pingSecretName }}
{{- if $secret }}
          - secret:
              items:
              - key: url
                path: {{ $path }}
              name: {{ $secret | quote }}
              optional: true
{{- end }}
{{- end }}
{{- end }}
{{- with .Values.controller.extraVolumes }}
      {{- toYaml . | nindent 6 }}
{{- end }}
{{- end }}
{{- if .Values.controller.enabled }}
---
# Used only by Prometheus to discover the pods.
apiVersion: v1
kind: Service
metadata:
  labels:
    app.kubernetes.io/component: controller
    app.kubernetes.io/name: infra-apiserver
  name: infra-controller
  namespace: "{{ .Release.Namespace }}"
spec:
  clusterIP: None
  ports:
  - name: metrics
    port: 8080
    protocol: TCP
    targetPort: metrics
  selector:
    app.kubernetes.io/component: controller
    app.kubernetes.io/name: infra-apiserver
{{- end }}
{{- if .Values.controller.enabled }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  labels:
    app.kubernetes.io/component: controller
    app.kubernetes.io/name: infra-apiserver
  name: infra-controller
  namespace: "{{ .Release.Namespace }}"
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/component: controller
      app.kubernetes.io/name: infra-apiserver
  unhealthyPodEvictionPolicy: AlwaysAllow
{{- end }}
{{- if and .Values.networkPolicy.enabled .Values.controller.enabled }}
---
# The controller connects to the cluster's API server, whose address a policy cannot select.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  labels:
    app.kubernetes.io/component: controller
    app.kubernetes.io/name: infra-apiserver
  name: infra-controller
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
  - ports:
    - port: 8080
      protocol: TCP
  podSelector:
    matchLabels:
      app.kubernetes.io/component: controller
      app.kubernetes.io/name: infra-apiserver
  policyTypes:
  - Ingress
  - Egress
{{- end }}
