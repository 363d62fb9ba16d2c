// Package install follows docs/deploy.md on a real node, and then tests a rolling update and the loss
// of a replica and of the etcd pod. test/node/run.sh creates the node.
package install
