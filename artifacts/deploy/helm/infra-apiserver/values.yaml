# Image of the server and controller. Push your own image and set it here, preferably by digest.
# A name without a tag or a digest gets the chart's version as its tag, such as v1.2.3.
image: ""
# Pull secrets for a private registry: [{name: …}].
imagePullSecrets: []
# Number of server replicas. All replicas serve requests, and one publishes statuses.
replicas: 2
# Priority class of the server. No namespace in the cluster can be deleted while the server is down.
priorityClassName: system-cluster-critical
# Resource requests and limits of the server.
resources:
  limits:
    memory: 1Gi
  requests:
    cpu: 100m
    memory: 256Mi
# Additional flags for the server, such as --pds-request-rate=10 or -v=2.
extraArgs: []
# Additional volumes for the server, for example for an audit policy or encryption configuration.
extraVolumes: []
# Additional volume mounts for the server.
extraVolumeMounts: []
# Annotations for the server's pods.
podAnnotations: {}
# Scheduling constraints for all pods.
nodeSelector: {}
# Scheduling constraints for all pods.
tolerations: []
# User and group ID of all pods. Set to null to let the cluster assign them, as OpenShift does.
runAsUser: 65532
credentials:
  # Namespace that contains account credentials. The server can read every Secret in it.
  namespace: infra-credentials
  # Create the credentials namespace. It is kept when you uninstall the release.
  createNamespace: true
controller:
  # Run the controller, which reconciles contracts. If false, no guests are requested.
  enabled: true
  # Number of controller replicas. One is the leader and the others are on standby.
  replicas: 2
  # Resource requests and limits of the controller. The memory limit leaves room for the gateway, or for backups of millions of files.
  resources:
    limits:
      memory: 3Gi
    requests:
      cpu: 50m
      memory: 64Mi
  # Additional flags for the controller, such as --contracts-kubeconfig=/etc/contracts/kubeconfig.
  extraArgs: []
  # Additional volumes for the controller.
  extraVolumes: []
  # Additional volume mounts for the controller.
  extraVolumeMounts: []
  # Annotations for the controller's pods.
  podAnnotations: {}
backups:
  # Mount a volume for the backups of guests' data in the controller. Without it, each contract that
  # declares data requires an S3 bucket. The volume is kept when you uninstall the release.
  enabled: false
  # Size of the volume. You can increase it later if the storage class allows expansion.
  storage: 100Gi
  # Storage class of the volume. If empty, the cluster's default class is used.
  storageClassName: ""
  # Access mode of the volume. With ReadWriteOnce, the controller has only one replica. With
  # ReadWriteMany, controller.replicas applies. You cannot change it later.
  accessMode: ReadWriteOnce
  # Name of a PersistentVolumeClaim to use instead of creating one. Set accessMode to its mode.
  existingClaim: ""
  # Secret that describes the default S3 bucket, with the keys url, accessKeyID and secretAccessKey, and
  # optionally region and ca.crt. Contracts that have backups on the volume continue to use the volume.
  s3SecretName: ""
  # Maximum size of each kcp workspace's backups on the volume and in the default bucket, such as 50Gi.
  # If empty, the limit is 20Gi.
  workspaceMaxBytes: ""
notify:
  # Secret whose key url contains the URL that is notified of problems.
  secretName: ""
  # Format of the messages: text for ntfy, or json for a Slack-compatible webhook.
  format: text
  # Secret whose key url contains the URL that is requested every four minutes.
  pingSecretName: ""
gateway:
  # Serve the routes of deployments on every controller replica, behind the Service infra-gateway.
  enabled: false
  # Networks (CIDR) of the proxies whose X-Forwarded-* headers are accepted, such as the pods of your
  # ingress controller.
  trustedProxies: []
  # Ports from 1024 that TCP routes may open, such as 2222. The Service infra-gateway gets each of them.
  tcpPorts: []
  # Maximum number of open requests and WebSockets of a replica. 0 selects the default, 4096.
  maxRequests: 0
  # Number of new requests that a replica forwards to one route at a time. 0 selects the default, 128.
  routeConcurrency: 0
  # Memory in MiB for responses that wait for a slow visitor. 0 selects the default, 512.
  bufferMiB: 0
  # Time after which a stalled transfer ends. The default is 5m.
  stallTimeout: ""
kcp:
  # Serve the workspaces of a kcp.
  enabled: false
  # Secret that contains provider.kubeconfig, server.kubeconfig and client-ca.crt, the CA of the
  # shards' client certificates. It is mounted in /etc/kcp.
  secretName: kcp
  # Common names of the shards' client certificates. Each has full access to every workspace.
  shardAllowedNames: ["system:kcp:shard:*"]
  # Namespace that contains account credentials in each workspace.
  credentialsNamespace: default
  # Also serve the Secret's tls.crt and tls.key, for the host name that the shards use.
  sniCertificate: false
networkPolicy:
  # Create NetworkPolicies that restrict traffic to and from the pods.
  enabled: true
etcd:
  # Run a single-member etcd. If false, externalEtcd specifies the etcd servers.
  enabled: true
  # Image of etcd.
  image: registry.k8s.io/etcd:3.7.0-0
  # Size of the etcd volume. To change it later, resize the volume directly.
  storage: 8Gi
  # Storage class of the etcd volume. If empty, the cluster's default class is used.
  storageClassName: ""
  # Resource requests and limits of etcd.
  resources:
    limits:
      memory: 1Gi
    requests:
      cpu: 100m
      memory: 128Mi
externalEtcd:
  # Comma-separated https URLs of etcd, used if etcd.enabled is false. The Secret
  # infra-apiserver-etcd-client must contain ca.crt, tls.crt and tls.key.
  servers: ""
database:
  # To use PostgreSQL instead of etcd, name a Secret whose uri key contains a postgres:// URI. Its
  # other keys are mounted in /etc/infra-apiserver/database, where the URI can refer to them.
  secretName: ""
certManager:
  # Use cert-manager to issue the serving certificate. If false, the server issues its own.
  enabled: false
