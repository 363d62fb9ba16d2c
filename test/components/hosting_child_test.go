package components

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"k8s.io/client-go/tools/clientcmd"

	"socialweb.computer/infra-apiserver/internal/controller/hosting"
	"socialweb.computer/infra-apiserver/internal/provider/local"
	"socialweb.computer/infra-apiserver/internal/provider/supervisor"
	"socialweb.computer/infra-apiserver/internal/testutil/testguest"
	"socialweb.computer/infra-apiserver/internal/testutil/testport"
	"socialweb.computer/infra-apiserver/pkg/provider"
)

// childVariable is the environment variable that makes the test binary run as a controller. Its
// value is the JSON encoding of the child struct.
const childVariable = "HOSTING_TEST_CHILD"

// These are the points at which a child process can halt.
const (
	beforeApply  = "before-apply"
	afterApply   = "after-apply"
	beforeDelete = "before-delete"
	afterDelete  = "after-delete"
)

// child configures a controller that runs in a separate process and uses the local provider.
type child struct {
	Kubeconfig, Dir, Agent string
	// Point is the point at which the child process halts. The process prints the point's name
	// before it halts.
	Point string
	Ports [2]int
}

// crash starts a controller, and kills it when it reaches the given point. The method
// then expires the controller's lease.
func (w world) crash(dir, point string) {
	w.Helper()
	spec, err := json.Marshal(child{w.dev.Kubeconfig, dir, testguest.Program(w), point, testport.Range(w)})
	if err != nil {
		w.Fatal(err)
	}
	cmd := exec.Command(os.Args[0])
	cmd.Env = append(os.Environ(), childVariable+"="+string(spec))
	out, err := cmd.StdoutPipe()
	if err != nil {
		w.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		w.Fatal(err)
	}
	line, err := bufio.NewReader(out).ReadString('\n')
	if err != nil || strings.TrimSpace(line) != point {
		w.Errorf("the child printed %q (%v), want %q", line, err, point)
	}
	if err := cmd.Process.Kill(); err != nil {
		w.Error(err)
	}
	_ = cmd.Wait() // Wait reports the kill as an error.
	expire(w.T, w.dev)
}

// runChild runs the controller of a child process. It does not return.
func runChild(spec string) {
	var c child
	fail := func(err error) {
		if err != nil {
			fmt.Println(err)
			os.Exit(1)
		}
	}
	fail(json.Unmarshal([]byte(spec), &c))
	config, err := clientcmd.BuildConfigFromFlags("", c.Kubeconfig)
	fail(err)
	p, err := local.New(supervisor.Config{Dir: c.Dir, Agent: c.Agent, Ports: c.Ports}, tenant)
	fail(err)
	made, err := hosting.New(hosting.Config{Server: config, Host: "here", Providers: map[string]provider.Provider{"local": halting{p, c.Point}}})
	fail(err)
	fail(made.Run(context.Background()))
}

// halting is a provider that blocks forever at the given point.
type halting struct {
	provider.Provider
	point string
}

func (p halting) at(point string) {
	if point == p.point {
		fmt.Println(point)
		select {}
	}
}

func (p halting) Apply(ctx context.Context, d *provider.Deployment, plan *provider.Plan, token int64) error {
	p.at(beforeApply)
	defer p.at(afterApply)
	return p.Provider.Apply(ctx, d, plan, token)
}

func (p halting) Delete(ctx context.Context, r provider.Ref, token int64) error {
	p.at(beforeDelete)
	defer p.at(afterDelete)
	return p.Provider.Delete(ctx, r, token)
}

// disks returns one path for each guest disk in a local provider's directory. It
// identifies a disk by its seed file, which the provider writes before it starts the guest.
func (w world) disks(dir string) []string {
	w.Helper()
	found, err := filepath.Glob(filepath.Join(dir, "deployments", "*", "*", "guests", "*", "seed"))
	if err != nil {
		w.Fatal(err)
	}
	return found
}
