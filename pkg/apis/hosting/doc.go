// Package hosting contains the internal types of the API group hosting.socialweb.computer. The server
// uses them regardless of the version that a client requests. Package v1alpha1 has the same fields and
// documents them for users.
//
// +k8s:deepcopy-gen=package
// +groupName=hosting.socialweb.computer
package hosting
