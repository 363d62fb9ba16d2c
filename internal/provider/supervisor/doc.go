// Package supervisor implements provider.Provider for guests that run as processes on this host. A [Kind]
// supplies the process: package local runs the agent in a sandbox, package qemu runs a virtual machine, and
// package container runs a system container.
//
// A deployment's state is stored next to its guests, so it is lost only if the guests are lost too:
//
//	<dir>/deployments/<workspace>/<identity>/ledger.json        the highest token and the plan
//	<dir>/deployments/<workspace>/<identity>/lock               held during changes
//	<dir>/deployments/<workspace>/<identity>/guests/<name>.json the guest's ports and process
//	<dir>/deployments/<workspace>/<identity>/guests/<name>/     the guest's disk
//	<dir>/pools/<workspace>/<offer>/guests/<name>/              a pooled guest's disk, record and log
//	<dir>/kept/<workspace>/<id>/                                a kept disk and its entry
//	<dir>/ports/<port>                                          the port's owner
//
// Controllers that share the directory see the same guests. A controller that takes over uses these
// files to find and monitor the processes.
package supervisor
