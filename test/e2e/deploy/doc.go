// Package deploy installs artifacts/deploy on a real control plane. It then checks the permissions
// of the service accounts and users. The installed server takes over the APIService from the
// harness's replicas, so the package needs its own control plane.
package deploy
