// Package kcp tests the setup of a kcp provider workspace. A real kube-apiserver serves kcp's kinds
// with minimal validation, and the tests simulate kcp's controllers. The tests replace the
// APIService with CustomResourceDefinitions that are built from this project's schemas. The package
// therefore needs its own control plane.
package kcp
