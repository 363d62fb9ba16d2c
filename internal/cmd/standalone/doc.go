// Package standalone implements infra-apiserver standalone: a service for one machine that requests guests, offers
// them, or both. It runs an installation with a real account, as one configuration file describes.
//
// The data directory has the layout of package installation. It also contains:
//
//	relay.key      the private key for the relay
//	etcd.endpoint  the embedded etcd's address, for backups of the running service
package standalone
