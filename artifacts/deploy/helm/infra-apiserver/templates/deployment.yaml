{{- $kcp := .Values.kcp | default dict }}
{{- if and $kcp.enabled (has "--kcp-kubeconfig=/etc/kcp/provider.kubeconfig" (.Values.extraArgs | default list)) }}
{{- fail "kcp.enabled true: extraArgs also configures kcp; remove kcp's flags, volume and mount from the extra values of the server and the controller, or upgrade without --reuse-values" }}
{{- end }}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  labels:
    app.kubernetes.io/component: apiserver
    app.kubernetes.io/name: infra-apiserver
  name: infra-apiserver
  namespace: "{{ .Release.Namespace }}"
spec:
  replicas: {{ .Values.replicas }}
  selector:
    matchLabels:
      app.kubernetes.io/component: apiserver
      app.kubernetes.io/name: infra-apiserver
  strategy:
    rollingUpdate:
      maxSurge: 1
      maxUnavailable: 0
    type: RollingUpdate
  template:
    metadata:
{{- with .Values.podAnnotations }}
      annotations:
        {{- toYaml . | nindent 8 }}
{{- end }}
      labels:
        app.kubernetes.io/component: apiserver
        app.kubernetes.io/name: infra-apiserver
    spec:
      automountServiceAccountToken: true
      containers:
      - args:
        - serve
        - --secure-port=8443
{{- if .Values.database.secretName }}
        - --database=/etc/infra-apiserver/database/uri
{{- else }}
        - --etcd-servers=$(ETCD_SERVERS)
        - --etcd-cafile=/etc/infra-apiserver/etcd/ca.crt
        - --etcd-certfile=/etc/infra-apiserver/etcd/tls.crt
        - --etcd-keyfile=/etc/infra-apiserver/etcd/tls.key
{{- end }}
        - "--credentials-namespace={{ .Values.credentials.namespace }}"
        - --profiling=false
        - --shutdown-delay-duration=10s
{{- if .Values.certManager.enabled }}
        - --tls-cert-file=/etc/infra-apiserver/serving/tls.crt
        - --tls-private-key-file=/etc/infra-apiserver/serving/tls.key
{{- else }}
        - "--serving-cert-secret={{ .Release.Namespace }}/infra-apiserver-serving"
        - --serving-cert-apiservice=v1alpha1.socialweb.computer,v1alpha1.hosting.socialweb.computer
{{- end }}
{{- if $kcp.enabled }}
        - --workspaces
        - --kcp-kubeconfig=/etc/kcp/provider.kubeconfig
        - --kcp-shard-client-ca-file=/etc/kcp/client-ca.crt
        - "--kcp-shard-allowed-names={{ $kcp.shardAllowedNames | default (list "system:kcp:shard:*") | join "," }}"
        - "--credentials-kcp-namespace={{ $kcp.credentialsNamespace | default "default" }}"
{{- if $kcp.sniCertificate }}
        - --tls-sni-cert-key=/etc/kcp/tls.crt,/etc/kcp/tls.key
{{- end }}
{{- end }}
{{- with .Values.extraArgs }}
        {{- toYaml . | nindent 8 }}
{{- end }}
{{- if not .Values.database.secretName }}
        env:
        - name: ETCD_SERVERS
{{- if .Values.etcd.enabled }}
          value: "https://infra-apiserver-etcd.{{ .Release.Namespace }}.svc:2379"
{{- else }}
          value: "{{ required `set externalEtcd.servers, database.secretName, or etcd.enabled` .Values.externalEtcd.servers }}"
{{- end }}
{{- end }}
        image: {{ include "infra-apiserver.image" . }}
        # The liveness probe excludes etcd, because restarting the server does not fix an etcd outage.
        livenessProbe:
          failureThreshold: 3
          httpGet:
            path: /livez?exclude=etcd
            port: https
            scheme: HTTPS
          periodSeconds: 10
          timeoutSeconds: 5
        name: apiserver
        ports:
        - containerPort: 8443
          name: https
          protocol: TCP
        readinessProbe:
          failureThreshold: 3
          httpGet:
            path: /readyz
            port: https
            scheme: HTTPS
          periodSeconds: 3
          timeoutSeconds: 5
{{- with .Values.resources }}
        resources:
          {{- toYaml . | nindent 10 }}
{{- end }}
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
        # Allow five minutes for startup. The server responds immediately, even while it waits for etcd or
        # the cluster. /readyz and the log report what it is waiting for.
        startupProbe:
          failureThreshold: 60
          httpGet:
            path: /livez?exclude=etcd
            port: https
            scheme: HTTPS
          periodSeconds: 5
          timeoutSeconds: 5
        volumeMounts:
{{- if .Values.database.secretName }}
        - mountPath: /etc/infra-apiserver/database
          name: database
          readOnly: true
{{- else }}
        - mountPath: /etc/infra-apiserver/etcd
          name: etcd-client
          readOnly: true
{{- end }}
{{- if .Values.certManager.enabled }}
        - mountPath: /etc/infra-apiserver/serving
          name: serving-certificate
          readOnly: true
{{- end }}
{{- if $kcp.enabled }}
        - mountPath: /etc/kcp
          name: kcp
          readOnly: true
{{- end }}
{{- with .Values.extraVolumeMounts }}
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
      priorityClassName: {{ .Values.priorityClassName | quote }}
      securityContext:
{{- with .Values.runAsUser }}
        fsGroup: {{ . | int64 }}
        runAsGroup: {{ . | int64 }}
        runAsUser: {{ . | int64 }}
{{- end }}
        runAsNonRoot: true
        seccompProfile:
          type: RuntimeDefault
      serviceAccountName: infra-apiserver
      # A terminating pod keeps serving for 10 s while endpoints and aggregators are updated. Watches
      # then have 10 s to finish, and in-flight requests have 60 s.
      terminationGracePeriodSeconds: 90
{{- with .Values.tolerations }}
      tolerations:
        {{- toYaml . | nindent 8 }}
{{- end }}
      # Spread the replicas of a revision if the cluster has capacity.
      topologySpreadConstraints:
      - labelSelector:
          matchLabels:
            app.kubernetes.io/component: apiserver
            app.kubernetes.io/name: infra-apiserver
        matchLabelKeys:
        - pod-template-hash
        maxSkew: 1
        topologyKey: kubernetes.io/hostname
        whenUnsatisfiable: ScheduleAnyway
      - labelSelector:
          matchLabels:
            app.kubernetes.io/component: apiserver
            app.kubernetes.io/name: infra-apiserver
        matchLabelKeys:
        - pod-template-hash
        maxSkew: 1
        topologyKey: topology.kubernetes.io/zone
        whenUnsatisfiable: ScheduleAnyway
      volumes:
{{- if .Values.database.secretName }}
      - name: database
        secret:
          defaultMode: 288
          secretName: {{ .Values.database.secretName | quote }}
{{- else }}
      - name: etcd-client
        secret:
          defaultMode: 288
          items:
          - key: ca.crt
            path: ca.crt
          - key: tls.crt
            path: tls.crt
          - key: tls.key
            path: tls.key
          secretName: infra-apiserver-etcd-client
{{- end }}
{{- if .Values.certManager.enabled }}
      - name: serving-certificate
        secret:
          defaultMode: 288
          items:
          - key: tls.crt
            path: tls.crt
          - key: tls.key
            path: tls.key
          secretName: infra-apiserver-serving
{{- end }}
{{- if $kcp.enabled }}
      - name: kcp
        secret:
          secretName: {{ $kcp.secretName | default "kcp" | quote }}
{{- end }}
{{- with .Values.extraVolumes }}
      {{- toYaml . | nindent 6 }}
{{- end }}
