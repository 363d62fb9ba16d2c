package main

import "socialweb.computer/infra-apiserver/internal/util/flagsections"

// serveSections groups the flags of serve. The flags that most installations set come first.
var serveSections = []flagsections.Section{
	{Name: "Cluster", Patterns: []string{"kubeconfig", "serve-computecontracts"}},
	{Name: "Storage", Patterns: []string{"database", "etcd-servers", "etcd-prefix", "etcd-*file", "encryption-*"}},
	{Name: "Account", Patterns: []string{"credentials-*", "plc-url", "pds-*", "*jetstream*", "poll-interval", "allow-private-addresses"}},
	{Name: "Workspace and kcp", Patterns: []string{"workspace*", "kcp-*"}},
	{Name: "Serving", Patterns: []string{
		"bind-address", "secure-port", "cert-dir", "serving-cert-*", "cluster-domain", "tls-*", "*http2-*", "permit-*", "shutdown-*",
	}},
	{Name: "Authentication", Patterns: []string{"authentication-*", "client-ca-file", "requestheader-*"}},
	{Name: "Authorization and admission", Patterns: []string{"authorization-*", "*admission-*"}},
	{Name: "Audit", Patterns: []string{"audit-*"}},
	{Name: "Advanced storage", Patterns: []string{
		"etcd-*", "storage-*", "watch-cache*", "lease-*", "delete-collection-workers", "enable-garbage-collector",
	}},
	{Name: "Feature", Patterns: []string{
		"feature-gates", "emulated-version", "min-compatibility-version", "enable-priority-and-fairness", "egress-*",
	}},
	{Name: "Logging and debugging", Patterns: []string{"v", "vmodule", "log-*", "tracing-*", "*profiling", "debug-*"}},
}

// preflightSections is serveSections plus a section for the flags that only the preflight command
// has.
var preflightSections = append([]flagsections.Section{{Name: "Preflight", Patterns: []string{"as"}}}, serveSections...)
