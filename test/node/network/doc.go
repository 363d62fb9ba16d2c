// Package network tests the network isolation of guests on the node that test/node/run.sh creates.
package network
