// Package kcp tests the provider workspace setup on a real kube-apiserver that serves kcp's kinds with
// minimal validation. The tests simulate kcp's controllers. The package has its own control plane
// because it replaces the APIService with CustomResourceDefinitions built from this project's schemas.
package kcp
