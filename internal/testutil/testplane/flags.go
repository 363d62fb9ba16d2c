package testplane

import (
	"context"
	"fmt"
	"net/netip"
	"os/exec"
	"path/filepath"
	"strings"

	"k8s.io/apimachinery/pkg/util/version"
)

// This constant lists the controllers to enable in kube-controller-manager. Some of them act on
// this API's kinds. The others are required for RBAC or admission.
const controllers = "garbage-collector-controller,namespace-controller,resourcequota-controller," +
	"clusterrole-aggregation-controller,validatingadmissionpolicy-status-controller,serviceaccount-controller"

// Layout says where the Kubernetes programs listen, and where they find their files.
type Layout struct {
	// PKIDir contains the result of PKI.Files.
	PKIDir string
	// Etcd is the URL of the store, and ServiceRange is the network of the Services, in CIDR notation.
	Etcd, ServiceRange           string
	APIServer, ControllerManager netip.AddrPort
}

func (l Layout) pem(name string) string { return filepath.Join(l.PKIDir, name) }

// APIServerFlags returns the flags for the kube-apiserver at a path. They include a client certificate for its requests
// to aggregated servers.
func (l Layout) APIServerFlags(ctx context.Context, program string) ([]string, error) {
	out, err := exec.CommandContext(ctx, program, "--version").Output()
	if err != nil {
		return nil, fmt.Errorf("%s --version: %w", program, err)
	}
	v, err := version.ParseGeneric(strings.TrimPrefix(strings.TrimSpace(string(out)), "Kubernetes "))
	if err != nil {
		return nil, fmt.Errorf("%s --version: %w", program, err)
	}
	flags := []string{
		"--etcd-servers=" + l.Etcd,
		"--bind-address=" + l.APIServer.Addr().String(), fmt.Sprintf("--secure-port=%d", l.APIServer.Port()),
		"--advertise-address=" + l.APIServer.Addr().String(), "--endpoint-reconciler-type=none",
		"--tls-cert-file=" + l.pem("apiserver.crt"), "--tls-private-key-file=" + l.pem("apiserver.key"),
		"--client-ca-file=" + l.pem("ca.crt"),
		"--service-account-issuer=https://kubernetes.default.svc",
		"--service-account-key-file=" + l.pem("sa.pub"), "--service-account-signing-key-file=" + l.pem("sa.key"),
		"--service-cluster-ip-range=" + l.ServiceRange,
		"--authorization-mode=RBAC", "--disable-admission-plugins=ServiceAccount",
		"--requestheader-client-ca-file=" + l.pem("front-proxy-ca.crt"), "--requestheader-allowed-names=front-proxy-client",
		"--requestheader-username-headers=X-Remote-User", "--requestheader-group-headers=X-Remote-Group",
		"--requestheader-extra-headers-prefix=X-Remote-Extra-",
		"--proxy-client-cert-file=" + l.pem("front-proxy.crt"), "--proxy-client-key-file=" + l.pem("front-proxy.key"),
		"--profiling=false",
	}
	if v.AtLeast(version.MajorMinor(1, 33)) {
		flags = append(flags, "--requestheader-uid-headers=X-Remote-Uid")
	}
	return flags, nil
}

// ControllerManagerFlags returns the flags of kube-controller-manager. Start that program after this API appears in
// discovery, because its controllers refresh discovery only every 30 s.
func (l Layout) ControllerManagerFlags(kubeconfig string) []string {
	return []string{
		"--kubeconfig=" + kubeconfig, "--authentication-kubeconfig=" + kubeconfig, "--authorization-kubeconfig=" + kubeconfig,
		"--bind-address=" + l.ControllerManager.Addr().String(), fmt.Sprintf("--secure-port=%d", l.ControllerManager.Port()),
		"--tls-cert-file=" + l.pem("kcm-serving.crt"), "--tls-private-key-file=" + l.pem("kcm-serving.key"),
		"--leader-elect=false", "--use-service-account-credentials=true", "--service-account-private-key-file=" + l.pem("sa.key"),
		"--root-ca-file=" + l.pem("ca.crt"), "--controllers=" + controllers,
	}
}
