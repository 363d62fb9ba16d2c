// Package socialweb contains the internal types of the API group socialweb.computer. The server uses
// them regardless of the version that a client requests. Package v1alpha1 has the same fields and
// documents them for users.
//
// +k8s:deepcopy-gen=package
// +groupName=socialweb.computer
package socialweb
