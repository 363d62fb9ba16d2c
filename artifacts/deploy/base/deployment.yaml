# Written by `make generate` from the Helm chart.
apiVersion: apps/v1
kind: Deployment
metadata:
  labels:
    app.kubernetes.io/component: apiserver
    app.kubernetes.io/name: infra-apiserver
  name: infra-apiserver
  namespace: "infra-system"
spec:
  replicas: 2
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
      labels:
        app.kubernetes.io/component: apiserver
        app.kubernetes.io/name: infra-apiserver
    spec:
      automountServiceAccountToken: true
      containers:
      - args:
        - serve
        - --secure-port=8443
        - --etcd-servers=$(ETCD_SERVERS)
        - --etcd-cafile=/etc/infra-apiserver/etcd/ca.crt
        - --etcd-certfile=/etc/infra-apiserver/etcd/tls.crt
        - --etcd-keyfile=/etc/infra-apiserver/etcd/tls.key
        - "--credentials-namespace=infra-credentials"
        - --profiling=false
        - --shutdown-delay-duration=10s
        - "--serving-cert-secret=infra-system/infra-apiserver-serving"
        - --serving-cert-apiservice=v1alpha1.socialweb.computer,v1alpha1.hosting.socialweb.computer
        env:
        - name: ETCD_SERVERS
          value: "https://etcd.example.com:2379"
        image: "registry.example.com/infra-apiserver:latest"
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
        resources:
          limits:
            memory: 1Gi
          requests:
            cpu: 100m
            memory: 256Mi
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
        - mountPath: /etc/infra-apiserver/etcd
          name: etcd-client
          readOnly: true
      priorityClassName: "system-cluster-critical"
      securityContext:
        fsGroup: 65532
        runAsGroup: 65532
        runAsUser: 65532
        runAsNonRoot: true
        seccompProfile:
          type: RuntimeDefault
      serviceAccountName: infra-apiserver
      # A terminating pod keeps serving for 10 s while endpoints and aggregators are updated. Watches
      # then have 10 s to finish, and in-flight requests have 60 s.
      terminationGracePeriodSeconds: 90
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
