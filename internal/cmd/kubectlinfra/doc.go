// Package kubectlinfra implements the `kubectl infra` plugin. It shows deployments and their related
// objects, changes contract states, compares objects with their records, waits for phases and connects
// to guests.
//
// Most commands use only the API server; some, such as `record` and `offers`, also read from a PDS.
// The connection flags come from client-go. cli-runtime is not used because it brings in kustomize and
// a discovery cache, and the plugin already knows its kinds.
package kubectlinfra
