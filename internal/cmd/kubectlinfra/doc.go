// Package kubectlinfra implements the `kubectl infra` plugin. It shows deployments and their related
// objects, changes contract states, compares objects with their records, waits for phases and connects
// to guests.
//
// This package contains the flags, the output and the calls of OpenSSH, with each command in the file of
// its name. To add a command, list it in newRoot in root.go. The API calls are in the packages of internal/client.
//
// The connection flags come from client-go. cli-runtime is not used because it brings in kustomize and
// a discovery cache, and the plugin already knows its kinds.
package kubectlinfra
