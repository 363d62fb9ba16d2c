// Package kcp tests the server from the perspective of a kcp shard: over mutual TLS, with workspace
// paths and without a user. A simulated shard replays the requests of kcp's virtual storage. If
// KCP_KUBECONFIG is set, some tests also run through a real kcp.
//
// # Testing with a real kcp
//
// TestKCP sets up a provider workspace and acts as a tenant. Start the dev server and kcp as in the
// trial in docs/kcp.md, stop the dev server, and run:
//
//	KCP_KUBECONFIG=$PWD/.infra-kcp/kcp/admin.kubeconfig KCP_URL=https://127.0.0.1:64431/services/infra \
//	KCP_SHARD_CLIENT_CA_FILE=$PWD/.infra-kcp/client-ca.crt KCP_DATA_DIR=$PWD/.infra-kcp/dev \
//	make test PKGS=./test/kcp ARGS='-v -run ^TestKCP$'
package kcp
