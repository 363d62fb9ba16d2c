// Package dev runs the whole system in one process: an embedded etcd, an embedded PDS (unless you
// supply one) and the API server. They listen only locally and keep their data and credentials in one
// directory. Package standalone runs the same components as a service: see [Service].
//
//	d := dev.NewOptions()
//	d.DataDir = ".infra"
//	err := dev.Run(ctx, d) // returns nil when ctx ends
//
// The data directory contains:
//
//	lock              held while a process uses the directory
//	etcd/             the API server's database
//	pds/              the embedded PDS's data
//	pki/              the certificate authority and its certificates
//	credentials/      the identifier, password and PDS of each AtprotoRepo
//	admin.kubeconfig  a client certificate for system:masters
//	server.log        the command's log, except for errors
//	pds.json          the PDS's URL and account
package dev
