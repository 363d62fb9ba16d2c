#!/usr/bin/env bash
# Runs a command on a temporary single-node Kubernetes cluster:
#
#   test/node/run.sh go test -tags e2e ./internal/provider/kubernetes
#
# `make node` builds the required programs and then calls this script.
#
# etcd, the control plane, containerd, the kubelet and the command share new network, mount and PID
# namespaces. They cannot reach external networks, and they stop when the command exits. The command
# receives these environment variables:
#
#   KUBECONFIG      an administrator's kubeconfig
#   NODE_ADDRESS    the address for NodePorts
#   NODE_DIR        a directory that is deleted with the node
#   NODE_LOGS       a subdirectory with the logs of all programs
#   NODE_INTERNET   HOST:PORT of a simulated internet server
#   NODE_CLOSED     HOST:PORT of each server that guests must not reach: a simulated private server,
#                   a simulated cloud metadata service, the node itself, and a cluster Service
#   CONTAINERD_…    the settings for ctr, which imports images
#
# The node has the images localhost/infra-guest:node (the agent) and localhost/guest:node (busybox).
#
# NODE_KUBEVIRT=1 also installs KubeVirt in emulation mode and the image localhost/machine:node, which
# takes about a minute. NODE_CLOUD_IMAGE names a disk file to import as localhost/cloud:node.
#
# Requires root. To install the required Debian packages, run hack/packages.sh install node.
set -euo pipefail
ROOT=$(cd "$(dirname "${BASH_SOURCE[0]}")/../.." && pwd) BIN=$ROOT/bin
export NODE_ADDRESS=10.77.0.2
PODS=10.77.1.0/24 SERVICES=10.77.128.0/20 API=https://$NODE_ADDRESS:6443
export NODE_INTERNET=198.51.100.1:80 NODE_CLOSED="10.99.0.1:80 169.254.169.254:80 $NODE_ADDRESS:6443 ${SERVICES%.0/*}.1:443"
# The kubelet changes these settings for the whole machine, so the script restores them.
SYSCTLS=(vm.overcommit_memory vm.panic_on_oom kernel.panic kernel.panic_on_oops)

outside() {
  local program missing=()
  for program in /usr/lib/cni/bridge iptables ipset conntrack busybox ip openssl "$BIN"/{etcd,kubectl,kubelet,infra-guest,containerd,containerd-shim-runc-v2,ctr,runc,kube-router} "$BIN"/kube-{apiserver,controller-manager,scheduler,proxy}; do
    command -v "$program" >/dev/null || missing+=("$program")
  done
  [ ${#missing[@]} = 0 ] || { echo "missing: ${missing[*]}; run \`make node\`, which names the missing packages and builds the programs" >&2; exit 1; }
  NODE_DIR=$(mktemp -d /var/tmp/infra-node-XXXXXX)
  export NODE_DIR
  chmod 711 "$NODE_DIR" # a pod's root user has a different UID on the host
  sysctls=$(sysctl "${SYSCTLS[@]}")
  unshare --net --mount --pid --fork --kill-child --mount-proc "$0" "$@" &
  trap 'exit 1' INT TERM
  trap end EXIT
  wait $!
}
end() { # stops the node and undoes its changes to the host
  trap '' INT TERM # timeout(1) sends the signal twice
  kill -KILL $! 2>/dev/null && wait $! || true
  sysctl -q -p - <<<"$sysctls"
  find /sys/fs/cgroup -path '*/kubepods*' -depth -type d -exec rmdir {} + 2>/dev/null || true
  rmdir /tmp/hostpath_pv 2>/dev/null || true # the mount point for volumes
  rm -rf "$NODE_DIR"
}
if [ -z "${NODE_DIR:-}" ]; then
  outside "$@"
  exit
fi

D=$NODE_DIR
export PATH=$BIN:$PATH
export KUBECONFIG=$D/admin.kubeconfig NODE_LOGS=$D/log CONTAINERD_ADDRESS=$D/containerd.sock CONTAINERD_NAMESPACE=k8s.io

start() { # PROGRAM ARGS…
  setsid "$@" >"$D/log/${1##*/}" 2>&1 </dev/null &
}
await() { # COMMAND…
  local end=$((SECONDS + 60))
  until "$@" >/dev/null 2>&1; do
    ((SECONDS < end)) || { echo "timed out waiting for: $*" >&2; tail -n 5 "$D"/log/* >&2; exit 1; }
    sleep 0.1
  done
}

cert() { # NAME SUBJECT: creates a user's certificate and kubeconfig
  openssl req -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout "$D/pki/$1.key" -subj "$2" 2>/dev/null |
    openssl x509 -req -CA "$D/pki/ca.crt" -CAkey "$D/pki/ca.key" -days 2 -out "$D/pki/$1.crt" -extfile <(echo "subjectAltName=IP:$NODE_ADDRESS,IP:${SERVICES%.0/*}.1") 2>/dev/null
  cat >"$D/$1.kubeconfig" <<END
{apiVersion: v1, kind: Config, current-context: node,
 clusters: [{name: node, cluster: {server: "$API", certificate-authority: $D/pki/ca.crt}}],
 users: [{name: node, user: {client-certificate: $D/pki/$1.crt, client-key: $D/pki/$1.key}}],
 contexts: [{name: node, context: {cluster: node, user: node}}]}
END
}

files() {
  mkdir -p "$D"/{pki,log,cni,volumes}
  openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout "$D/pki/ca.key" -out "$D/pki/ca.crt" -subj /CN=node -days 2 2>/dev/null
  openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout "$D/pki/front.key" -out "$D/pki/front.crt" -subj /CN=front-proxy -days 2 2>/dev/null
  cert admin /O=system:masters/CN=admin
  cert apiserver /O=system:masters/CN=apiserver
  cert controllers /CN=system:kube-controller-manager
  cert scheduler /CN=system:kube-scheduler
  cert proxy /CN=system:kube-proxy
  cert kubelet /O=system:nodes/CN=system:node:node
  cat >"$D/cni/node.conflist" <<END
{"cniVersion": "1.0.0", "name": "node", "plugins": [
  {"type": "bridge", "bridge": "pods", "isGateway": true, "ipMasq": true, "hairpinMode": true,
   "ipam": {"type": "host-local", "dataDir": "$D/cni/ips", "ranges": [[{"subnet": "$PODS"}]], "routes": [{"dst": "0.0.0.0/0"}]}}]}
END
  cat >"$D/containerd.toml" <<END
version = 3
root = "$D/containerd"
state = "$D/containerd-state"
[grpc]
  address = "$CONTAINERD_ADDRESS"
[plugins."io.containerd.cri.v1.images".pinned_images]
  sandbox = "localhost/pause:1"
[plugins."io.containerd.cri.v1.runtime"]
  restrict_oom_score_adj = true
  [plugins."io.containerd.cri.v1.runtime".cni]
    bin_dirs = ["/usr/lib/cni"]
    conf_dir = "$D/cni"
  [plugins."io.containerd.cri.v1.runtime".containerd.runtimes.other]
    runtime_type = "io.containerd.runc.v2"
END
  cat >"$D/kubelet.yaml" <<END
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
containerRuntimeEndpoint: unix://$CONTAINERD_ADDRESS
cgroupDriver: cgroupfs
failCgroupV1: false
failSwapOn: false
authentication: {x509: {clientCAFile: $D/pki/ca.crt}}
podLogsDir: $D/pods
clusterDNS: [$NODE_ADDRESS]
clusterDomain: cluster.local
resolvConf: $D/resolv.conf
volumePluginDir: $D/volume-plugins
imageGCHighThresholdPercent: 100
evictionHard: {memory.available: 100Mi}
END
  echo "nameserver $NODE_ADDRESS" >"$D/resolv.conf"
  cat >"$D/proxy.yaml" <<END
apiVersion: kubeproxy.config.k8s.io/v1alpha1
kind: KubeProxyConfiguration
clientConnection: {kubeconfig: $D/proxy.kubeconfig}
hostnameOverride: node
clusterCIDR: $PODS
iptables: {minSyncPeriod: 0s}
conntrack: {maxPerCore: 0, tcpEstablishedTimeout: 0s, tcpCloseWaitTimeout: 0s}
END
}

image() { # NAME ENTRYPOINT DIRECTORY [USER]: imports an image of the files in a directory
  local t
  t=$(mktemp -d "$D/image-XXX")
  tar -C "$3" --numeric-owner --xattrs --xattrs-include=security.capability -cf "$t/layer.tar" .
  echo '{"architecture":"amd64","os":"linux","config":{"User":"'"${4:-}"'","Entrypoint":'"$2"',"Env":["PATH=/bin"]},"rootfs":{"type":"layers","diff_ids":["sha256:'"$(openssl sha256 -r <"$t/layer.tar" | cut -c-64)"'"]}}' >"$t/config.json"
  echo '[{"Config":"config.json","RepoTags":["'"$1"'"],"Layers":["layer.tar"]}]' >"$t/manifest.json"
  tar -C "$t" -cf - manifest.json config.json layer.tar | ctr images import --local - >/dev/null
}

images() {
  local root=$D/busybox
  mkdir -p "$root"/{bin,etc,root,tmp,usr/bin,var} "$D/agent"
  cp "$(command -v busybox)" "$root/bin/busybox"
  busybox --list | grep -vx busybox | xargs -I{} ln -s busybox "$root/bin/{}"
  echo 'root:x:0:0:root:/root:/bin/sh' >"$root/etc/passwd"
  echo 'root:x:0:' >"$root/etc/group"
  # Like a real distribution, the image has files that root can access only with capabilities.
  install -m 0 /dev/null "$root/etc/shadow"
  install -d -o 42 -m 700 "$root/var/closed"
  chmod 555 "$root/usr/bin"
  cp "$BIN/infra-guest" "$D/agent/"
  image localhost/pause:1 '["/bin/busybox","sh","-c","trap \"exit 0\" TERM; while :; do sleep 1d & wait; done"]' "$root"
  image localhost/guest:node '["/bin/sh"]' "$root"
  image localhost/infra-guest:node '["/infra-guest"]' "$D/agent"
  install -D "$BIN/etcd" "$D/etcd-image/bin/etcd"
  image registry.k8s.io/etcd:3.7.0-0 '["etcd"]' "$D/etcd-image"
}

disk() { # NAME FILE: imports a containerDisk
  install -D -o 107 -g 107 -m 440 "$2" "$D/machine/disk/disk.qcow2"
  image "$1" '[]' "$D/machine"
}

kubevirt() { # installs KubeVirt and imports the machine disks
  disk localhost/machine:node "$BIN/machine/disk.qcow2"
  [ -z "${NODE_CLOUD_IMAGE:-}" ] || disk localhost/cloud:node "$NODE_CLOUD_IMAGE"
  image localhost/virt-operator:node '[]' "$BIN/kubevirt/image" 1001
  kubectl create namespace kubevirt
  kubectl create -f "$BIN/kubevirt/definition.yaml"
  await kubectl wait --for=condition=Established crd/kubevirts.kubevirt.io --timeout=1s
  kubectl create -f "$ROOT/test/node/kubevirt/kubevirt.yaml"
  kubectl wait --for=condition=Available -n kubevirt kubevirt/kubevirt --timeout=5m || { tail -n 5 "$D"/log/* >&2; exit 1; }
}

mount --make-rshared /
for dir in /run /var/lib /var/log /tmp/hostpath_pv; do
  mkdir -p "$dir"
  mount -t tmpfs node "$dir"
done
mkdir -p "$D/kubelet" /var/lib/kubelet # the path that the kubelet and KubeVirt expect
mount --bind "$D/kubelet" /var/lib/kubelet
ip link set lo up
ip netns add outside
ip link add eth0 type veth peer name eth0 netns outside
ip addr add $NODE_ADDRESS/24 dev eth0
ip link set eth0 up
for address in 10.77.0.1/24 198.51.100.1 10.99.0.1 169.254.169.254; do
  ip -n outside addr add "$address" dev eth0
done
ip -n outside link set eth0 up
ip route add default dev eth0
sysctl -qw net.ipv4.ip_forward=1
files
start ip netns exec outside busybox httpd -f -p 80 -h "$D/cni"
start "$BIN/containerd" -c "$D/containerd.toml"
start "$BIN/etcd" --data-dir="$D/etcd" --unsafe-no-fsync --log-level=warn
start "$BIN/kube-apiserver" --allow-privileged --etcd-servers=http://127.0.0.1:2379 --advertise-address=$NODE_ADDRESS --service-cluster-ip-range=$SERVICES \
  --authorization-mode=Node,RBAC --enable-admission-plugins=NodeRestriction --client-ca-file="$D/pki/ca.crt" \
  --tls-cert-file="$D/pki/apiserver.crt" --tls-private-key-file="$D/pki/apiserver.key" --kubelet-preferred-address-types=InternalIP \
  --kubelet-client-certificate="$D/pki/apiserver.crt" --kubelet-client-key="$D/pki/apiserver.key" \
  --requestheader-client-ca-file="$D/pki/front.crt" --requestheader-allowed-names=front-proxy --requestheader-username-headers=X-Remote-User \
  --requestheader-group-headers=X-Remote-Group --requestheader-uid-headers=X-Remote-Uid --requestheader-extra-headers-prefix=X-Remote-Extra- \
  --proxy-client-cert-file="$D/pki/front.crt" --proxy-client-key-file="$D/pki/front.key" \
  --service-account-issuer=https://kubernetes.default.svc --service-account-key-file="$D/pki/ca.crt" --service-account-signing-key-file="$D/pki/ca.key"
await ctr version
images
await "$BIN/kubectl" get --raw /readyz
start "$BIN/kube-controller-manager" --kubeconfig="$D/controllers.kubeconfig" --leader-elect=false --use-service-account-credentials \
  --service-account-private-key-file="$D/pki/ca.key" --root-ca-file="$D/pki/ca.crt" --enable-hostpath-provisioner
start "$BIN/kube-scheduler" --kubeconfig="$D/scheduler.kubeconfig" --leader-elect=false
start "$BIN/kubelet" --config="$D/kubelet.yaml" --kubeconfig="$D/kubelet.kubeconfig" --cert-dir="$D/kubelet/pki" \
  --hostname-override=node --node-ip=$NODE_ADDRESS
"$BIN/kubectl" apply -f - >/dev/null <<'END'
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: {name: node, annotations: {storageclass.kubernetes.io/is-default-class: "true"}}
provisioner: kubernetes.io/host-path
volumeBindingMode: WaitForFirstConsumer
---
apiVersion: node.k8s.io/v1
kind: RuntimeClass
metadata: {name: other}
handler: other
END
# hostPath volumes ignore fsGroup, so make them world-writable, as other directory provisioners do.
kubectl get persistentvolumes --watch -o jsonpath='{.spec.hostPath.path}{"\n"}' | xargs -n 1 chmod -f 777 &
await "$BIN/kubectl" wait --for=condition=Ready node/node --timeout=1s
# Start these programs in sequence. kube-proxy exits if its Node changes, and nothing restarts it.
# Also, the kubelet, kube-proxy and kube-router all write iptables rules at startup.
start "$BIN/kube-proxy" --config="$D/proxy.yaml"
await iptables -t nat -C PREROUTING -m comment --comment 'kubernetes service portals' -j KUBE-SERVICES
await kubectl --server="https://${SERVICES%.0/*}.1" --request-timeout=1s get --raw /readyz
start "$BIN/kube-router" --kubeconfig="$D/admin.kubeconfig" --hostname-override=node --run-firewall --run-router=false --run-service-proxy=false \
  --service-cluster-ip-range=$SERVICES --health-port=0 --metrics-port=0
[ -z "${NODE_KUBEVIRT:-}" ] || kubevirt >"$D/log/kubevirt"
"$@" || {
  status=$?
  tail -n 5 "$D"/log/* >&2
  exit $status
}
