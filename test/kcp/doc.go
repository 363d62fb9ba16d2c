// Package kcp tests the server from the perspective of a kcp shard: over mutual TLS, with workspace
// paths and without a user. A simulated shard replays the requests of kcp's virtual storage. If
// KCP_KUBECONFIG is set, some tests also run through a real kcp.
//
// # Testing with a real kcp
//
// TestKCP sets up a provider workspace and acts as a tenant. It runs for about a minute, and requires
// a shard certificate and a dev server's data directory:
//
//	openssl req -x509 -newkey rsa:2048 -nodes -keyout ca.key -out ca.crt -subj /CN=shards
//	openssl req -newkey rsa:2048 -nodes -keyout shard.key -subj /O=system:masters/CN=system:kcp:shard:root |
//	  openssl x509 -req -CA ca.crt -CAkey ca.key -CAcreateserial -out shard.crt
//	infra-apiserver dev --kcp-shard-client-ca-file=ca.crt --workspaces
//
// With that certificate, you can use curl to send a shard's requests to
// https://127.0.0.1:7443/services/infra/clusters/demo/apis/socialweb.computer/v1alpha1/infras. Stop
// the server and start kcp:
//
//	git clone --depth 1 --branch v0.32.3 https://github.com/kcp-dev/kcp && (cd kcp && go build -o ../kcp-server ./cmd/kcp)
//	./kcp-server start --root-directory=$PWD/kcp-data --bind-address=127.0.0.1 --secure-port=6443 \
//	  --feature-gates=CacheAPIs=true --shard-virtual-workspace-ca-file=.infra/pki/ca.crt \
//	  --shard-client-cert-file=shard.crt --shard-client-key-file=shard.key
//
// When kcp is ready, run:
//
//	KCP_KUBECONFIG=$PWD/kcp-data/admin.kubeconfig KCP_URL=https://127.0.0.1:64431/services/infra \
//	KCP_SHARD_CLIENT_CA_FILE=$PWD/ca.crt KCP_DATA_DIR=$PWD/.infra make test PKGS=./test/kcp ARGS='-count=1 -v -run ^TestKCP$'
//
// KCP_URL must have the shard's address as a string prefix. If the module proxy lacks kcp's fork of
// k8s.io/cri-streaming, replace it with upstream v0.36.0 in kcp's go.mod.
package kcp
