// Package controller implements the infra-controller command: its flags, leader election, and health and
// metrics endpoint.
package controller

import (
	"errors"
	"fmt"
	"net"
	"strings"
	"time"

	"github.com/spf13/pflag"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/component-base/config"
	"k8s.io/component-base/config/options"

	"socialweb.computer/infra-apiserver/internal/controller/infra"
	"socialweb.computer/infra-apiserver/internal/controller/notifier"
	"socialweb.computer/infra-apiserver/internal/gateway"
	"socialweb.computer/infra-apiserver/internal/gateway/tcpports"
	"socialweb.computer/infra-apiserver/internal/kcp/export"
	kubernetesguests "socialweb.computer/infra-apiserver/internal/provider/kubernetes"
	"socialweb.computer/infra-apiserver/internal/provider/machinehost"
)

const (
	// programName identifies the controller in Leases, Events and the User-Agent header.
	programName = "infra-controller"
	// defaultNamespace is the default namespace of the Lease.
	defaultNamespace = "infra-system"
)

// Options configures infra-controller. NewOptions returns the defaults.
type Options struct {
	// Kubeconfig is the path of the host cluster's kubeconfig. The controller uses that cluster for
	// its Lease, for Events and to reach the aggregated API. If the path is empty, the pod's
	// service account is used.
	Kubeconfig string
	// ServerKubeconfig, if set, is the path of a kubeconfig for connecting directly to the API
	// server.
	ServerKubeconfig string
	// ContractsKubeconfig, if set, is the path of a kubeconfig for a separate server that serves
	// ComputeContracts.
	ContractsKubeconfig string
	// Workspaces makes the controllers reconcile all workspaces, each through its
	// /clusters/<workspace> endpoint.
	Workspaces bool
	// KCPKubeconfig is the path of a kubeconfig for the kcp workspace that contains the APIExport.
	// If it is empty, no workspace is ever treated as deleted.
	KCPKubeconfig string
	// KCPExport is the name of the APIExport.
	KCPExport string
	// Controllers lists the controllers to run, such as Deployments.
	Controllers []string
	// Market configures the requester, bidder and hosting controllers.
	Market Market
	// Workers is how many objects are reconciled at once.
	Workers int
	// QPS and Burst limit the rate of requests to each server.
	QPS   float32
	Burst int
	// Events enables recording Events in the host cluster.
	Events bool
	// HealthAddress is the address on which to serve /livez, /readyz, /healthz and /metrics. If it
	// is empty, they are not served.
	HealthAddress string
	// Gateway configures the gateway, which is disabled if its address is empty.
	Gateway gateway.Options
	// GatewayTCPPorts has the ports and the ranges that TCP routes may open.
	GatewayTCPPorts []string
	// Notify says where the leader reports problems.
	Notify notifier.Receivers
	// NotifyTest asks the command to call SendTest instead of Run.
	NotifyTest bool
	// Election configures leader election, which uses a Lease in the host cluster.
	Election config.LeaderElectionConfiguration
}

// NewOptions returns the defaults.
func NewOptions() *Options {
	return &Options{
		KCPExport:   export.DefaultExport,
		Controllers: []string{Deployments},
		Market: Market{
			MaxPrice: "0", GuestsAddress: "127.0.0.1", SecretsNamespace: "default", WorkspaceMaxBackupBytes: 20 << 30,
			QEMU: Machines{Options: machinehost.DefaultOptions()}, Containers: Machines{Options: machinehost.DefaultOptions()},
			Pods: kubernetesguests.Config{Image: "docker.io/library/debian:13", Nameservers: []net.IP{net.IPv4(1, 1, 1, 1), net.IPv4(9, 9, 9, 9)}},
		},
		Workers: infra.DefaultWorkers,
		QPS:     100,
		Burst:   200,
		Events:  true,
		Gateway: gateway.Options{TrustedProxies: gateway.Loopback(), Limits: gateway.DefaultLimits()},
		Notify:  notifier.Receivers{Format: notifier.FormatText},
		Election: config.LeaderElectionConfiguration{
			LeaderElect:       true,
			LeaseDuration:     metav1.Duration{Duration: 15 * time.Second},
			RenewDeadline:     metav1.Duration{Duration: 10 * time.Second},
			RetryPeriod:       metav1.Duration{Duration: 2 * time.Second},
			ResourceLock:      "leases",
			ResourceName:      programName,
			ResourceNamespace: defaultNamespace,
		},
	}
}

// AddFlags binds the options to flags.
func (o *Options) AddFlags(fs *pflag.FlagSet) {
	fs.StringVar(&o.Kubeconfig, "kubeconfig", o.Kubeconfig, "Path to the kubeconfig file of the host cluster, used for the "+
		"Lease, for Events and to reach the aggregated API. Defaults to the pod's service account.")
	fs.StringVar(&o.ServerKubeconfig, "server-kubeconfig", o.ServerKubeconfig,
		"Path to a kubeconfig file for connecting directly to the API server. Defaults to the host cluster.")
	fs.StringVar(&o.ContractsKubeconfig, "contracts-kubeconfig", o.ContractsKubeconfig,
		"Path to the kubeconfig file of the server that serves ComputeContracts. Defaults to the server that serves Infras. "+
			"Only one installation may use that server, because the controller releases contracts whose Infra it cannot find.")
	fs.BoolVar(&o.Workspaces, "workspaces", o.Workspaces, "Reconcile all workspaces through /clusters/<workspace>/apis/…. If "+
		"false, reconcile only the workspace at /apis/….")
	fs.StringVar(&o.KCPKubeconfig, "kcp-kubeconfig", o.KCPKubeconfig,
		"Path to the kubeconfig file of the kcp workspace that contains the APIExport. When a workspace unbinds the "+
			"export, its objects are kept but nothing new is requested for them. A workspace whose WorkspaceType has the "+
			"export's name is released when it is deleted. Requires the permissions that kcp init grants to the "+
			"ServiceAccount infra-apiserver. If empty, no workspace is treated as gone.")
	fs.StringVar(&o.KCPExport, "kcp-export", o.KCPExport, "Name of the APIExport and its APIExportEndpointSlice.")
	fs.StringSliceVar(&o.Controllers, "controllers", o.Controllers,
		"Controllers to run: deployments requests and releases the contracts of Infras and EphemeralInfras; requester "+
			"fulfills ComputeContracts through the market, and backs up guests' data; bidder offers guests on the market; hosting runs guests.")
	o.Market.addFlags(fs)
	fs.IntVar(&o.Workers, "concurrent-syncs", o.Workers, "Number of objects to reconcile concurrently.")
	fs.Float32Var(&o.QPS, "kube-api-qps", o.QPS, "Maximum average number of requests per second to each API server.")
	fs.IntVar(&o.Burst, "kube-api-burst", o.Burst, "Maximum burst of requests to each API server.")
	fs.BoolVar(&o.Events, "events", o.Events, "Record an Event in the host cluster for each phase change. No Events are "+
		"recorded for kcp workspaces, whose users cannot read them.")
	fs.StringVar(&o.HealthAddress, "health-address", o.HealthAddress,
		"Address, such as :8080, on which to serve /livez, /readyz, /healthz and /metrics over HTTP. If empty, they are not served.")
	fs.StringVar(&o.Gateway.Listen, "gateway-listen", o.Gateway.Listen, "Address, such as :7480, on which every replica serves the routes of "+
		"deployments over HTTP. A proxy in front must terminate TLS. If empty, routes are not served.")
	fs.StringSliceVar(&o.Gateway.TrustedProxies, "gateway-trusted-proxies", o.Gateway.TrustedProxies,
		"IP addresses and networks (CIDR) of the proxies whose X-Forwarded-* headers the gateway accepts.")
	fs.StringSliceVar(&o.Gateway.CookieDomains, "gateway-cookie-domains", o.Gateway.CookieDomains, gateway.CookieDomainsHelp)
	fs.StringSliceVar(&o.GatewayTCPPorts, "gateway-tcp-ports", o.GatewayTCPPorts,
		"Ports and ranges, such as 2222,30000-30010, that TCP routes may open at the address of --gateway-listen. By default, they may open none.")
	o.Gateway.Limits.AddFlags(fs)
	fs.StringVar(&o.Notify.URLFile, "notify-url-file", o.Notify.URLFile, "Absolute path of a file with a URL. The leader sends a POST to "+
		"that URL when a problem of the default workspace appears, daily while it lasts, and when it ends.")
	fs.StringVar(&o.Notify.Format, "notify-format", o.Notify.Format, "Format of the messages: text for ntfy, or json for a Slack-compatible webhook.")
	fs.StringVar(&o.Notify.PingURLFile, "notify-ping-url-file", o.Notify.PingURLFile,
		"Absolute path of a file with a URL that the leader requests every four minutes while it can read its state.")
	fs.BoolVar(&o.NotifyTest, "notify-test", o.NotifyTest, "Send a test message and a ping, and exit.")
	options.BindLeaderElectionFlags(&o.Election, fs)
}

// Validate returns all errors in the options.
func (o *Options) Validate() error {
	errs := append(o.validateControllers(), o.validateNotify(), o.Gateway.Validate("--gateway-listen", "--gateway-trusted-proxies", "--gateway-cookie-domains"), o.Gateway.Limits.ValidateFlags())
	if _, err := o.tcpPorts(); err != nil {
		errs = append(errs, err)
	}
	if o.Workers < 1 {
		errs = append(errs, fmt.Errorf("--concurrent-syncs %d: must be 1 or more", o.Workers))
	}
	if o.QPS <= 0 || o.Burst < 1 {
		errs = append(errs, fmt.Errorf("--kube-api-qps %g, --kube-api-burst %d: both must be positive", o.QPS, o.Burst))
	}
	if o.KCPKubeconfig != "" && !o.Workspaces {
		errs = append(errs, fmt.Errorf("--kcp-kubeconfig %q: requires --workspaces: otherwise only the workspace at /apis/… is "+
			"reconciled, and kcp cannot remove it", o.KCPKubeconfig))
	}
	e := &o.Election
	if !e.LeaderElect {
		return errors.Join(errs...)
	}
	if e.ResourceLock != "leases" {
		errs = append(errs, fmt.Errorf("--leader-elect-resource-lock %q: must be leases", e.ResourceLock))
	}
	if e.ResourceName == "" || e.ResourceNamespace == "" {
		errs = append(errs, errors.New("--leader-elect-resource-name and --leader-elect-resource-namespace must not be empty"))
	}
	if e.RetryPeriod.Duration <= 0 || e.RenewDeadline.Duration <= e.RetryPeriod.Duration || e.LeaseDuration.Duration <= e.RenewDeadline.Duration {
		errs = append(errs, fmt.Errorf("--leader-elect-lease-duration %s must be greater than --leader-elect-renew-deadline "+
			"%s, which must be greater than --leader-elect-retry-period %s",
			e.LeaseDuration.Duration, e.RenewDeadline.Duration, e.RetryPeriod.Duration))
	}
	return errors.Join(errs...)
}

// tcpPorts returns the ports that the operator has allowed for TCP routes.
func (o *Options) tcpPorts() (*tcpports.Ports, error) {
	allowed, err := tcpports.ParseRanges(o.GatewayTCPPorts)
	switch {
	case err != nil:
		return nil, fmt.Errorf("--gateway-tcp-ports %w", err)
	case len(allowed) > 0 && o.Gateway.Listen == "":
		return nil, fmt.Errorf("--gateway-tcp-ports %q: requires the gateway: also set --gateway-listen", strings.Join(o.GatewayTCPPorts, ","))
	}
	return &tcpports.Ports{Address: o.Gateway.Host(), Allowed: allowed}, nil
}
