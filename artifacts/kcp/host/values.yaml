# Helm values for serving a kcp. Pass this file after your own values. Its lists replace your
# lists of the same name. The Secret kcp must contain client-ca.crt, provider.kubeconfig and
# server.kubeconfig.
extraArgs:
- --kcp-shard-client-ca-file=/etc/kcp/client-ca.crt # the CA of the shards' client certificates
- --kcp-shard-allowed-names=system:kcp:shard:* # their common names
- --workspaces # for the controller
- --kcp-kubeconfig=/etc/kcp/provider.kubeconfig # detects deleted workspaces
- --credentials-kcp-namespace=default # in each workspace
extraVolumes:
- name: kcp
  secret: {secretName: kcp}
extraVolumeMounts:
- {name: kcp, mountPath: /etc/kcp, readOnly: true}
controller:
  extraArgs:
  - --workspaces
  - --server-kubeconfig=/etc/kcp/server.kubeconfig
  - --kcp-kubeconfig=/etc/kcp/provider.kubeconfig
  extraVolumes:
  - name: kcp
    projected:
      sources:
      - secret: {name: kcp}
      - secret: {name: infra-apiserver-serving, items: [{key: ca.crt, path: serving-ca.crt}]}
  extraVolumeMounts:
  - {name: kcp, mountPath: /etc/kcp, readOnly: true}
