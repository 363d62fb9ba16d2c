// Package install follows docs/cluster-setup.md on a real node. It then tests a rolling update, the loss
// of a replica, the loss of the etcd pod, and a restore of etcd. The script test/node/run.sh creates the node.
package install
