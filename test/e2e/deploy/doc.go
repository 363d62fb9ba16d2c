// Package deploy installs artifacts/deploy on a real control plane and checks the permissions of its
// service accounts and users. It has its own control plane because it takes over the APIService from
// the harness's replicas.
package deploy
