package kubernetes

import (
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/rest"
	"k8s.io/utils/ptr"
	kubevirt "kubevirt.io/api/core/v1"

	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/provider"
)

var (
	ref     = provider.Ref{Workspace: "default", Name: "web", Tenant: "did:web:a.example.com", Identity: "web"}
	planned = &provider.PlannedGuest{Name: "web-main-0", Workload: "main", Ports: []v1alpha1.WorkloadPort{{Name: "http", Port: 80}, {Name: "login", Port: 22}}}
	created = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
)

func newProvider(t *testing.T, change func(*Config)) (*Provider, error) {
	t.Helper()
	c := Config{Cluster: &rest.Config{}, Namespace: "guests", Tenants: []string{ref.Tenant}, AgentImage: "agent", Image: "image", Nameservers: []net.IP{net.IPv4(192, 0, 2, 53)}}
	if change != nil {
		change(&c)
	}
	return New(c)
}

// podInPhase returns a pod in the given phase. Its status imitates the status that the kubelet
// writes.
func podInPhase(phase corev1.PodPhase, change func(*corev1.Pod)) *corev1.Pod {
	p := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{CreationTimestamp: metav1.NewTime(created), Annotations: map[string]string{}}, Status: corev1.PodStatus{Phase: phase}}
	if change != nil {
		change(p)
	}
	return p
}

func ready(p *corev1.Pod) {
	p.Status.Conditions = []corev1.PodCondition{{Type: corev1.PodReady, Status: corev1.ConditionTrue}}
}

func unschedulable(p *corev1.Pod) {
	p.Status.Conditions = []corev1.PodCondition{{Type: corev1.PodScheduled, Status: corev1.ConditionFalse, Reason: corev1.PodReasonUnschedulable}}
}

func deleted(p *corev1.Pod) { p.DeletionTimestamp = &metav1.Time{} }

func terminatedWith(message string) func(*corev1.Pod) {
	return func(p *corev1.Pod) {
		p.Status.ContainerStatuses = []corev1.ContainerStatus{{Name: guestContainer, State: corev1.ContainerState{Terminated: &corev1.ContainerStateTerminated{Message: message}}}}
	}
}

// diskMaker turns a pod into the pod that writes a machine's disk.
func diskMaker(p *corev1.Pod) {
	p.Labels = map[string]string{labelMachine: ""}
	ready(p)
}

// machineInPhase returns a VirtualMachineInstance in the given phase. Its status imitates the
// status that KubeVirt writes.
func machineInPhase(phase kubevirt.VirtualMachineInstancePhase, ready corev1.ConditionStatus) *kubevirt.VirtualMachineInstance {
	return &kubevirt.VirtualMachineInstance{ObjectMeta: metav1.ObjectMeta{CreationTimestamp: metav1.NewTime(created)}, Status: kubevirt.VirtualMachineInstanceStatus{
		Phase: phase, NodeName: "node", Conditions: []kubevirt.VirtualMachineInstanceCondition{{Type: kubevirt.VirtualMachineInstanceReady, Status: ready}},
	}}
}

// TestObserveGuest checks the status that is derived from a guest's objects.
func TestObserveGuest(t *testing.T) {
	p, err := newProvider(t, nil)
	if err != nil {
		t.Fatal(err)
	}
	refused := machineInPhase(kubevirt.Pending, corev1.ConditionFalse)
	refused.Status.Conditions[0].Type = kubevirt.VirtualMachineInstanceSynchronized
	for name, c := range map[string]struct {
		pod       *corev1.Pod
		machine   *kubevirt.VirtualMachineInstance
		launcher  *corev1.Pod
		end       string
		unreached bool
		noDisk    bool
		want      string
	}{
		"runs":                     {pod: podInPhase(corev1.PodRunning, ready), want: "Running"},
		"runs, has no address yet": {pod: podInPhase(corev1.PodRunning, ready), unreached: true, want: "Starting"},
		"starts":                   {pod: podInPhase(corev1.PodRunning, nil), want: "Starting"},
		"unschedulable":            {pod: podInPhase(corev1.PodPending, unschedulable), want: "Starting NoRoom"},
		"image is missing": {pod: podInPhase(corev1.PodPending, func(p *corev1.Pod) {
			p.Status.InitContainerStatuses = []corev1.ContainerStatus{{State: corev1.ContainerState{Waiting: &corev1.ContainerStateWaiting{Reason: "ImagePullBackOff"}}}}
		}), want: "Starting ImageUnknown"},
		"has no pod":                  {want: "Lost Stopped down"},
		"was stopped":                 {pod: podInPhase(corev1.PodSucceeded, terminatedWith("")), want: "Lost Stopped down"},
		"crashes repeatedly":          {pod: podInPhase(corev1.PodFailed, func(p *corev1.Pod) { p.Annotations[annotationShort] = "2" }), want: "Lost StopsAtOnce down"},
		"was evicted":                 {pod: podInPhase(corev1.PodFailed, nil), want: "Lost Stopped down"},
		"is being stopped":            {pod: podInPhase(corev1.PodRunning, deleted), want: "Lost Stopping"},
		"powered itself off":          {pod: podInPhase(corev1.PodSucceeded, terminatedWith(`{"reason":"poweroff","exitCode":3}`)), want: "Ended PoweredOff 3"},
		"powered off, no exit code":   {pod: podInPhase(corev1.PodSucceeded, terminatedWith(`{"reason":"poweroff"}`)), want: "Ended PoweredOff"},
		"invalid termination message": {pod: podInPhase(corev1.PodSucceeded, terminatedWith("poweroff")), want: "Lost Stopped down"},
		"has lost its disk":           {noDisk: true, want: "Lost DiskLost lost"},

		"a machine whose disk is being written":      {pod: podInPhase(corev1.PodRunning, diskMaker), want: "Starting"},
		"a machine whose disk was written":           {pod: podInPhase(corev1.PodSucceeded, diskMaker), want: "Starting down"},
		"a machine whose disk could not be written":  {pod: podInPhase(corev1.PodFailed, diskMaker), want: "Lost Stopped down"},
		"a machine that is unschedulable":            {machine: machineInPhase(kubevirt.Scheduling, ""), launcher: podInPhase(corev1.PodPending, unschedulable), want: "Starting NoRoom"},
		"a machine whose pod isn't admitted":         {machine: refused, want: "Starting ProviderFailed"},
		"a machine that starts":                      {machine: machineInPhase(kubevirt.Running, corev1.ConditionFalse), launcher: podInPhase(corev1.PodRunning, ready), want: "Starting"},
		"a machine that runs":                        {machine: machineInPhase(kubevirt.Running, corev1.ConditionTrue), launcher: podInPhase(corev1.PodRunning, ready), want: "Running"},
		"a machine that stopped without a report":    {machine: machineInPhase(kubevirt.Succeeded, corev1.ConditionFalse), launcher: podInPhase(corev1.PodSucceeded, nil), want: "Lost Stopped down"},
		"a machine that has just ended":              {machine: machineInPhase(kubevirt.Succeeded, corev1.ConditionFalse), launcher: podInPhase(corev1.PodRunning, nil), want: "Lost Stopping"},
		"a machine that powered itself off":          {machine: machineInPhase(kubevirt.Succeeded, corev1.ConditionFalse), end: `{"reason":"poweroff","exitCode":3}`, want: "Ended PoweredOff 3"},
		"a machine that powered off and was deleted": {end: `{"reason":"poweroff"}`, want: "Ended PoweredOff"},
		"a machine whose node was deleted":           {machine: machineInPhase(kubevirt.Failed, corev1.ConditionFalse), want: "Lost Stopped down"},
		"a machine that crashed":                     {machine: machineInPhase(kubevirt.Failed, corev1.ConditionFalse), launcher: podInPhase(corev1.PodSucceeded, nil), want: "Lost Stopped down"},
	} {
		t.Run(name, func(t *testing.T) {
			object := objectName(&provider.Ledger{Ref: ref}, planned)
			service := p.service(metav1.ObjectMeta{Name: object, Labels: map[string]string{}}, planned)
			if !c.unreached {
				service.Status.LoadBalancer.Ingress = []corev1.LoadBalancerIngress{{Hostname: "lb.example.com"}}
			}
			s := &observedObjects{
				services: map[string]*corev1.Service{object: service}, claims: map[string]*corev1.PersistentVolumeClaim{object: {}},
				secrets: map[string]*metav1.PartialObjectMetadata{object: {}}, pods: map[string]*corev1.Pod{},
			}
			if c.pod != nil {
				s.pods[object] = c.pod
			}
			if c.machine != nil {
				c.machine.Name = object
				s.machines = map[string]*kubevirt.VirtualMachineInstance{object: c.machine}
			}
			if c.launcher != nil {
				s.launchers = map[types.UID]*corev1.Pod{c.machine.UID: c.launcher}
			}
			if c.end != "" {
				s.claims[object].Annotations = map[string]string{annotationEnd: c.end}
			}
			if c.noDisk {
				s.claims = nil
			}
			g := p.observeGuest(s, &provider.Ledger{Ref: ref, Plan: &provider.Plan{}}, planned)
			words := []string{string(g.Phase), g.Reason}
			if g.ExitCode != nil {
				words = append(words, fmt.Sprint(*g.ExitCode))
			}
			if g.Down {
				words = append(words, "down")
			}
			if g.DiskLost {
				words = append(words, "lost")
			}
			got := strings.Join(strings.Fields(strings.Join(words, " ")), " ")
			if got != c.want {
				t.Errorf("status = %q, want %q", got, c.want)
			}
			if want := "[{ssh lb.example.com 22} {http lb.example.com 80} {login lb.example.com 22}]"; !c.unreached && fmt.Sprint(g.Endpoints) != want {
				t.Errorf("endpoints %v, want %s", g.Endpoints, want)
			}
		})
	}
}

// In this test, a guest repeatedly exits soon after it starts. The delay before the restart must
// double each time.
func TestRestartBackoff(t *testing.T) {
	s := &start{guest: planned}
	for _, want := range []time.Duration{0, time.Second, 2 * time.Second, 4 * time.Second} {
		p, err := newProvider(t, nil)
		if err != nil {
			t.Fatal(err)
		}
		pod := p.pod(metav1.ObjectMeta{CreationTimestamp: metav1.NewTime(created), Annotations: map[string]string{}}, s)
		pod.Status.Phase = corev1.PodFailed
		run := podRun(pod)
		if at := run.notBefore(); want == 0 && !at.IsZero() || want > 0 && !at.Equal(created.Add(want)) {
			t.Errorf("not before %s, want %s later than %s", at, want, created)
		}
		if s.keepsRun(run, created.Add(time.Second)) {
			t.Error("keepsRun = true for a finished run, want false")
		}
	}
	if s.keepsRun(podRun(podInPhase(corev1.PodFailed, nil)), created.Add(time.Hour)) || s.short != 0 {
		t.Errorf("after a run of an hour, short = %d, want 0 and the run to be replaced", s.short)
	}
}

// TestPoweredOff checks when a stopped machine counts as having powered itself off. Every other
// cause, such as a crash or a node drain, must be ruled out.
func TestPoweredOff(t *testing.T) {
	ended := machineInPhase(kubevirt.Succeeded, corev1.ConditionFalse)
	gone := ended.DeepCopy()
	gone.DeletionTimestamp = &metav1.Time{}
	for name, c := range map[string]struct {
		machine  *kubevirt.VirtualMachineInstance
		launcher *corev1.Pod
		want     bool
	}{
		"by itself":                          {machine: ended, launcher: podInPhase(corev1.PodSucceeded, nil), want: true},
		"runs":                               {machine: machineInPhase(kubevirt.Running, corev1.ConditionTrue), launcher: podInPhase(corev1.PodRunning, nil)},
		"crashed":                            {machine: machineInPhase(kubevirt.Failed, corev1.ConditionFalse), launcher: podInPhase(corev1.PodSucceeded, nil)},
		"was deleted":                        {machine: gone, launcher: podInPhase(corev1.PodSucceeded, nil)},
		"its node was drained":               {machine: ended, launcher: podInPhase(corev1.PodRunning, deleted)},
		"its node was drained some time ago": {machine: ended},
		"ended with its node":                {machine: ended, launcher: podInPhase(corev1.PodFailed, nil)},
		"its launcher is still running":      {machine: ended, launcher: podInPhase(corev1.PodRunning, nil)},
	} {
		if got := poweredOff(c.machine, c.launcher); got != c.want {
			t.Errorf("%s: poweredOff = %t, want %t", name, got, c.want)
		}
	}
}

// In this test, a machine stops while a provider call is in progress. Only the console shows
// whether the guest powered itself off. The call must not restart the machine until the console has
// been read.
func TestMachineThatStopsDuringACallIsKept(t *testing.T) {
	p, err := newProvider(t, nil)
	if err != nil {
		t.Fatal(err)
	}
	m := machineInPhase(kubevirt.Succeeded, corev1.ConditionFalse)
	s := &observedObjects{machines: map[string]*kubevirt.VirtualMachineInstance{m.Name: m}, launchers: map[types.UID]*corev1.Pod{m.UID: podInPhase(corev1.PodSucceeded, nil)}}
	o := &operation{ledger: &ledger{Ledger: provider.Ledger{Plan: &provider.Plan{}}}, Provider: p, starts: map[string]*start{m.Name: {guest: planned}}}
	if !o.keep(s, object{machines, m}) {
		t.Error("keep = false before the console was read, want true")
	}
	if o.silent = []types.UID{m.UID}; o.keep(s, object{machines, m}) {
		t.Error("keep = true although the console shows no power-off, want false")
	}
}

// The agent writes a termination status to the console when the guest ends. If the agent starts
// again later, lastEnd must ignore that status.
func TestLastEnd(t *testing.T) {
	const starts, ends = "login: \r\n" + `{"hostKey":"k"}` + "\r\n", `{"end":{"reason":"poweroff"}}` + "\r\n"
	for console, want := range map[string]bool{
		starts: false, starts + ends + "{}\r\nPower down": true, starts + ends + starts: false, starts + ends + starts + ends: true,
	} {
		if got := lastEnd([]byte(console)); (got != nil) != want {
			t.Errorf("lastEnd(%q) = %+v, want found = %t", console, got, want)
		}
	}
}

// In this test, the cluster has no KubeVirt. The provider must refuse a virtual machine before it
// creates any of the machine's objects.
func TestNoKubeVirt(t *testing.T) {
	p, err := newProvider(t, func(c *Config) { c.Image = "containerdisk://image" })
	if err != nil {
		t.Fatal(err)
	}
	object := objectName(&provider.Ledger{Ref: ref}, planned)
	o := &operation{Provider: p, ledger: &ledger{}, starts: map[string]*start{object: {guest: planned}}}
	if code, refused := provider.CodeOf(o.ensure(t.Context(), &observedObjects{}, object)); !refused || code != provider.CodeImageUnknown {
		t.Errorf("code = %q and refused = %t, want a refusal with ImageUnknown", code, refused)
	}
}

// TestPlan checks that Plan refuses the deployments that the provider cannot run.
func TestPlan(t *testing.T) {
	p, err := newProvider(t, nil)
	if err != nil {
		t.Fatal(err)
	}
	for want, change := range map[string]func(*provider.Deployment){
		"":                         func(d *provider.Deployment) { d.Region = "berlin" },
		provider.CodeTenantRefused: func(d *provider.Deployment) { d.Tenant = "did:web:b.example.com" },
		provider.CodeNoRoom: func(d *provider.Deployment) {
			w := v1alpha1.Workload{Image: strings.Repeat("i", 2048), Replicas: ptr.To[int32](256)}
			d.Spec.Workloads = []v1alpha1.Workload{w, w}
		},
		provider.CodeSecretUnknown: func(d *provider.Deployment) {
			d.Spec.Workloads[0].SecretReferences = []v1alpha1.SecretReference{{Store: "vault", Name: "a"}}
		},
	} {
		d := &provider.Deployment{Ref: ref, Spec: &v1alpha1.ManagedDeploymentSpec{Workloads: []v1alpha1.Workload{{Name: "main", Replicas: ptr.To[int32](2)}}}}
		change(d)
		plan, err := p.Plan(d)
		if code, _ := provider.CodeOf(err); code != want || err == nil && len(plan.Guests) != 2 {
			t.Errorf("Plan returned code %q and plan %+v, want code %q, and 2 guests if it succeeds", code, plan, want)
		}
	}
}

// TestNew checks that New rejects an invalid configuration.
func TestNew(t *testing.T) {
	for name, change := range map[string]func(*Config){
		"namespace":  func(c *Config) { c.Namespace = "Guests" },
		"agent":      func(c *Config) { c.AgentImage = "" },
		"image":      func(c *Config) { c.Image = "" },
		"nameserver": func(c *Config) { c.Nameservers = nil },
	} {
		if _, err := newProvider(t, change); err == nil {
			t.Errorf("New accepted an invalid %s, want an error", name)
		}
	}
}
