// Package etcdstore manages the data that the server keeps in etcd in addition to API objects. This
// data consists of locks, ManagedDeployment leases, guest logs, and the secrets from which guest
// keys are derived.
package etcdstore
