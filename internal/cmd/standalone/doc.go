// Package standalone implements the command `infra-apiserver standalone`, a service for one machine
// that requests guests, offers them, or both. It runs an installation with a real account, and is
// configured by a single file.
//
// The data directory has the layout of package installation. It also contains:
//
//	relay.key      the private key for the relay
//	etcd.endpoint  the embedded etcd's address, for backups of the running service
//	gateway.json   the state of the running gateway, for the status command
package standalone
