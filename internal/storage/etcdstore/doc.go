// Package etcdstore manages the server's data in etcd other than API objects: locks, ManagedDeployment
// leases, guest logs, and the secrets from which guest keys are derived.
package etcdstore
