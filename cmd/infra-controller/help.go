package main

import "socialweb.computer/infra-apiserver/internal/util/flagsections"

// sections groups the flags in the help.
var sections = []flagsections.Section{
	{Name: "Controller", Patterns: []string{"controllers", "concurrent-syncs", "events", "health-address"}},
	{Name: "Workspace and kcp", Patterns: []string{"workspaces", "kcp-*"}},
	{Name: "Connection", Patterns: []string{"*kubeconfig", "kube-api-*"}},
	{Name: "Market", Patterns: []string{"market-events", "disable-public-jetstream", "plc-url", "allow-private-pds"}},
	{Name: "Requester", Patterns: []string{"bidders", "max-price", "secrets-namespace", "allow-private-guests"}},
	{Name: "Backup", Patterns: []string{"backup-*", "workspace-max-backup-bytes", "allow-private-backup-storage"}},
	{Name: "Gateway", Patterns: []string{"gateway-*"}},
	{Name: "Notification", Patterns: []string{"notify-*"}},
	{Name: "Hosting", Patterns: []string{"guest-agent", "host-name"}},
	{Name: "Local provider", Patterns: []string{"local-guests-*"}},
	{Name: "QEMU provider", Patterns: []string{"qemu-guests-*"}},
	{Name: "Container provider", Patterns: []string{"container-guests-*"}},
	{Name: "Kubernetes provider", Patterns: []string{"kubernetes-guests-*"}},
	{Name: "Leader election", Patterns: []string{"leader-elect*"}},
	{Name: "Logging", Patterns: []string{"v", "vmodule", "log-*"}},
}
