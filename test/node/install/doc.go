// Package install follows docs/cluster-setup.md on a real node. It then tests a rolling update, the loss
// of a replica, and the loss of the etcd pod. The script test/node/run.sh creates the node.
package install
