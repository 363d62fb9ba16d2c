package chart

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	policyv1 "k8s.io/api/policy/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/intstr"
	apiregistrationv1 "k8s.io/kube-aggregator/pkg/apis/apiregistration/v1"
	"sigs.k8s.io/yaml"
)

// These constants are the names of the chart's workloads, and the label that distinguishes their
// pods. The names do not include the name of the Helm release, because a cluster can have only one
// installation. A second installation would need the same APIService name.
const (
	server, controller, etcd = "infra-apiserver", "infra-controller", "infra-apiserver-etcd"
	componentLabel           = "app.kubernetes.io/component"
)

// objects returns the objects that the chart renders with its default values.
func objects(t *testing.T) []runtime.Object {
	t.Helper()
	var out []runtime.Object
	for id, tree := range helm(t, nil) {
		b, err := yaml.Marshal(tree)
		if err != nil {
			t.Fatal(err)
		}
		o, _, err := strictly(t).Decode(b, nil, nil)
		if err != nil {
			t.Fatalf("%s: %v", id, err)
		}
		out = append(out, o)
	}
	return out
}

// find returns the objects of a type, by name.
func find[T metav1.Object](t *testing.T) map[string]T {
	t.Helper()
	out := map[string]T{}
	for _, o := range objects(t) {
		if typed, ok := o.(T); ok {
			out[typed.GetName()] = typed
		}
	}
	if len(out) == 0 {
		t.Fatalf("the chart has no objects of type %T", *new(T))
	}
	return out
}

// pods returns the pod templates of the server, the controller and etcd.
func pods(t *testing.T) map[string]corev1.PodTemplateSpec {
	t.Helper()
	out := map[string]corev1.PodTemplateSpec{}
	for name, d := range find[*appsv1.Deployment](t) {
		out[name] = d.Spec.Template
	}
	for name, s := range find[*appsv1.StatefulSet](t) {
		out[name] = s.Spec.Template
	}
	if len(out) != 3 {
		t.Fatalf("got %d pod templates, want 3", len(out))
	}
	return out
}

func containers(pod corev1.PodSpec) []corev1.Container {
	return slices.Concat(pod.InitContainers, pod.Containers)
}

// Both APIServices must verify the server's certificate and refer to an existing Service. Their
// caBundle must be empty, because it is injected at run time.
func TestAPIServicesVerifyTheServer(t *testing.T) {
	all := find[*apiregistrationv1.APIService](t)
	if all["v1alpha1.socialweb.computer"] == nil || all["v1alpha1.hosting.socialweb.computer"] == nil || len(all) != 2 {
		t.Errorf("APIServices = %v, want one for each of the two API groups", all)
	}
	for _, a := range all {
		if a.Spec.InsecureSkipTLSVerify || a.Spec.CABundle != nil || a.Name != a.Spec.Version+"."+a.Spec.Group {
			t.Errorf("spec = %+v, want TLS verification, no caBundle, and a version and group that match the name", a.Spec)
		}
		service := find[*corev1.Service](t)[a.Spec.Service.Name]
		if service == nil || service.Namespace != a.Spec.Service.Namespace || service.Spec.Ports[0].Port != *a.Spec.Service.Port {
			t.Errorf("the APIService refers to %v, which does not match the Service %v", a.Spec.Service, service)
		}
	}
}

// All pods must meet the "restricted" Pod Security Standard. They must also have resource limits
// and a read-only root file system.
func TestPodsAreUnprivileged(t *testing.T) {
	for name, p := range pods(t) {
		s := p.Spec.SecurityContext
		if !*s.RunAsNonRoot || *s.RunAsUser == 0 || *s.RunAsGroup == 0 || s.SeccompProfile.Type != corev1.SeccompProfileTypeRuntimeDefault {
			t.Errorf("%s: securityContext = %+v, want a non-root user and group and the default seccomp profile", name, s)
		}
		if p.Spec.HostNetwork || p.Spec.HostPID || p.Spec.HostIPC {
			t.Errorf("%s uses the host's network, PID or IPC namespace", name)
		}
		for _, c := range containers(p.Spec) {
			s := c.SecurityContext
			if *s.AllowPrivilegeEscalation || !*s.ReadOnlyRootFilesystem || len(s.Capabilities.Add) > 0 || !slices.Equal(s.Capabilities.Drop, []corev1.Capability{"ALL"}) {
				t.Errorf("%s, %s: securityContext = %+v, want no privilege escalation, no capabilities and a read-only root", name, c.Name, s)
			}
			if c.Resources.Requests.Memory().IsZero() || c.Resources.Requests.Cpu().IsZero() || c.Resources.Limits.Memory().IsZero() {
				t.Errorf("%s, %s: resources = %+v, want CPU and memory requests and a memory limit", name, c.Name, c.Resources)
			}
			if strings.Contains(strings.Join(c.Args, " "), "insecure") {
				t.Errorf("%s, %s: args = %v, want no insecure flag", name, c.Name, c.Args)
			}
		}
	}
}

// Every reference in the rendered objects must be valid:
//
//   - Each selector matches a pod.
//   - Each referenced port exists in the container.
//   - Each volume mount refers to an existing volume.
//   - Each environment variable in an argument is defined.
//   - Each file path in an argument is inside a mounted volume.
func TestReferencesResolve(t *testing.T) {
	variable := regexp.MustCompile(`\$\(([A-Z_]+)\)`)
	for name, p := range pods(t) {
		var volumes []string
		for _, v := range p.Spec.Volumes {
			volumes = append(volumes, v.Name)
		}
		if s := find[*appsv1.StatefulSet](t)[name]; s != nil {
			volumes = append(volumes, s.Spec.VolumeClaimTemplates[0].Name)
		}
		for _, c := range containers(p.Spec) {
			var mounts []string
			for _, m := range c.VolumeMounts {
				mounts = append(mounts, m.MountPath)
				if !slices.Contains(volumes, m.Name) {
					t.Errorf("%s: no volume %s", name, m.Name)
				}
			}
			for _, arg := range c.Args {
				for _, v := range variable.FindAllStringSubmatch(arg, -1) {
					if !slices.ContainsFunc(c.Env, func(e corev1.EnvVar) bool { return e.Name == v[1] }) {
						t.Errorf("%s: %s isn't set", name, v[1])
					}
				}
				if _, value, _ := strings.Cut(arg, "="); strings.HasPrefix(value, "/") &&
					!slices.ContainsFunc(mounts, func(m string) bool { return value == m || strings.HasPrefix(value, m+"/") }) {
					t.Errorf("%s: %s refers to a path outside all mounts", name, arg)
				}
			}
			for _, probe := range []*corev1.Probe{c.StartupProbe, c.LivenessProbe, c.ReadinessProbe} {
				if probe != nil && !hasPort(c, probe.HTTPGet.Port) {
					t.Errorf("%s: no port %s", name, probe.HTTPGet.Port.String())
				}
			}
		}
	}
	for name, s := range find[*corev1.Service](t) {
		p, ok := pods(t)[name]
		if !ok || !selects(s.Spec.Selector, p.Labels) || !hasPort(p.Spec.Containers[0], s.Spec.Ports[0].TargetPort) {
			t.Errorf("Service %s matches no pod or port", name)
		}
	}
	for name, b := range find[*policyv1.PodDisruptionBudget](t) {
		if !selects(b.Spec.Selector.MatchLabels, pods(t)[name].Labels) {
			t.Errorf("PodDisruptionBudget %s selects no pods", name)
		}
	}
	for name, n := range find[*networkingv1.NetworkPolicy](t) {
		c := pods(t)[name].Spec.Containers[0]
		if !selects(n.Spec.PodSelector.MatchLabels, pods(t)[name].Labels) || n.Spec.Ingress[0].Ports[0].Port.IntVal != c.Ports[0].ContainerPort {
			t.Errorf("NetworkPolicy %s: spec = %+v, want it to select its pods and allow their port", name, n.Spec)
		}
	}
}

func hasPort(c corev1.Container, port intstr.IntOrString) bool {
	return slices.ContainsFunc(c.Ports, func(p corev1.ContainerPort) bool { return p.Name == port.StrVal })
}

func selects(selector, labels map[string]string) bool {
	for k, v := range selector {
		if labels[k] != v {
			return false
		}
	}
	return len(selector) > 0
}

// Each component's pods must have a distinct component label. Otherwise, one component's selector
// could match the pods of another component.
func TestSelectorsAreDisjoint(t *testing.T) {
	components := map[string]string{server: "apiserver", etcd: "etcd", controller: "controller"}
	for name, p := range pods(t) {
		for other, component := range components {
			if selects(map[string]string{componentLabel: component}, p.Labels) != (name == other) {
				t.Errorf("the pods of %s have the wrong result for the selector of %s", name, other)
			}
		}
	}
}

// The value of --secure-port must match the container's port.
func TestSecurePort(t *testing.T) {
	c := pods(t)[server].Spec.Containers[0]
	if got := flagOf(c, "secure-port"); got != strconv.Itoa(int(c.Ports[0].ContainerPort)) {
		t.Errorf("--secure-port=%s, want the container port %d", got, c.Ports[0].ContainerPort)
	}
}

func flagOf(c corev1.Container, name string) string {
	for _, arg := range c.Args {
		if value, ok := strings.CutPrefix(arg, "--"+name+"="); ok {
			return value
		}
	}
	return ""
}

// watchGrace and requestTimeout are how long watches and requests may continue after shutdown
// begins.
const watchGrace, requestTimeout = 10 * time.Second, 60 * time.Second

// The termination grace period must be long enough for a full graceful shutdown. A rolling update
// must not reduce the number of available replicas.
func TestGracefulShutdown(t *testing.T) {
	d := find[*appsv1.Deployment](t)[server]
	delay, err := time.ParseDuration(flagOf(d.Spec.Template.Spec.Containers[0], "shutdown-delay-duration"))
	if err != nil {
		t.Fatal(err)
	}
	readiness := d.Spec.Template.Spec.Containers[0].ReadinessProbe
	if seen := time.Duration(readiness.PeriodSeconds*readiness.FailureThreshold) * time.Second; delay < seen {
		t.Errorf("shutdown delay = %s, want at least the %s that the readiness probe takes to fail", delay, seen)
	}
	if grace := time.Duration(*d.Spec.Template.Spec.TerminationGracePeriodSeconds) * time.Second; grace < delay+watchGrace+requestTimeout {
		t.Errorf("termination grace period = %s, want at least %s", grace, delay+watchGrace+requestTimeout)
	}
	if *d.Spec.Replicas < 2 || d.Spec.Strategy.RollingUpdate.MaxUnavailable.IntVal != 0 {
		t.Errorf("got %d replicas and the strategy %+v, want at least 2 replicas and maxUnavailable 0", *d.Spec.Replicas, d.Spec.Strategy.RollingUpdate)
	}
}
