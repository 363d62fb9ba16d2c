// Package recordmap defines how a Kubernetes kind is converted to and from atproto records.
//
// The registry implements Mapper for each kind, and the storage layer calls it. The interface has
// its own package so that clients, such as the kubectl plugin, can convert records without
// importing the storage layer.
package recordmap
