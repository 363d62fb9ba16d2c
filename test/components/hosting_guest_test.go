package components

import (
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/crypto/ssh"

	"socialweb.computer/infra-apiserver/internal/testutil/testguest"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
)

// run runs a command over SSH in the first guest of a deployment. It takes the address and the host
// key from the status.
func (w world) run(d *v1alpha1.ManagedDeployment, key ssh.Signer, command string) (string, error) {
	w.Helper()
	g := d.Status.Guests[0]
	host, _, _, _, err := ssh.ParseAuthorizedKey([]byte(g.SSHHostKeys[0]))
	if err != nil {
		w.Fatal(err)
	}
	c, err := ssh.Dial("tcp", sshOf(&g), &ssh.ClientConfig{User: "root", Auth: []ssh.AuthMethod{ssh.PublicKeys(key)}, HostKeyCallback: ssh.FixedHostKey(host)})
	if err != nil {
		w.Fatal(err)
	}
	defer c.Close() //nolint:errcheck // the guest may have ended
	session, err := c.NewSession()
	if err != nil {
		w.Fatal(err)
	}
	out, err := session.CombinedOutput(command)
	return strings.TrimSpace(string(out)), err
}

func sshOf(g *v1alpha1.GuestStatus) string {
	return net.JoinHostPort(g.Endpoints[0].Address, strconv.Itoa(int(g.Endpoints[0].Port)))
}

// withKey generates an SSH key. It returns a deployment that authorizes the key, and also returns
// the key.
func withKey(t *testing.T, name string) (*v1alpha1.ManagedDeployment, ssh.Signer) {
	t.Helper()
	key, d := testguest.NewKey(t), newDeployment(name)
	d.Spec.SSHAuthorizedKeys = []string{strings.TrimSpace(string(ssh.MarshalAuthorizedKey(key.PublicKey())))}
	return d, key
}

// A deployment gets a guest that is reachable at the endpoint in its status. Deleting the
// deployment deletes the guest.
func TestDeploymentRunsAReachableGuest(t *testing.T) {
	w := newWorld(t)
	p := w.local(t.TempDir())
	w.startController("here", p)
	web, key := withKey(t, "web")
	web.Spec.Workloads[0].Ports = []v1alpha1.WorkloadPort{{Name: "http", Port: 8080}}
	w.create(web)
	got := w.phase("web", v1alpha1.DeploymentReady)
	if got.Status.Host != "here" || len(got.Status.Guests) != 1 {
		t.Fatalf("status = %+v, want one guest on host here", got.Status)
	}
	g := got.Status.Guests[0]
	if g.Name != "web-main-0" || len(g.Endpoints) != 2 || g.Endpoints[1].Port != 8080 {
		t.Errorf("guest = %+v, want web-main-0 with a second endpoint on port 8080", g)
	}
	if out, err := w.run(got, key, "hostname"); err != nil || out != "web-main-0" {
		t.Errorf("hostname = %q, %v, want web-main-0", out, err)
	}
	w.delete("web")
	if conn, err := net.Dial("tcp", sshOf(&g)); err == nil {
		t.Error("the guest accepts connections after its deletion", conn.Close())
	}
}

// A guest that powers itself off is never restarted. If a guest's process or host dies, the guest
// is restarted. It keeps its disk, its SSH host key and its port.
func TestFaultPowerOffIsNotAFailure(t *testing.T) {
	w, dir := newWorld(t), t.TempDir()
	p := w.local(dir)
	stop := w.startController("here", p)
	web, key := withKey(t, "web")
	w.create(web)
	first := w.phase("web", v1alpha1.DeploymentReady)
	if out, err := w.run(first, key, "echo kept > /root/file"); err != nil {
		t.Fatal(out, err)
	}

	killed := kill(t, dir)
	testwait.Until(t, "another process", func() error { // The phase Degraded is written before the restart.
		if found := supervisors(t, dir); len(found) != 1 || found[0] == killed {
			return fmt.Errorf("processes %v", found)
		}
		return nil
	})
	back := w.phase("web", v1alpha1.DeploymentReady)
	was, is := &first.Status.Guests[0], &back.Status.Guests[0]
	if sshOf(is) != sshOf(was) || !slices.Equal(is.SSHHostKeys, was.SSHHostKeys) {
		t.Errorf("guest = %+v, want the endpoint and host keys of %+v", is, was)
	}
	if out, err := w.run(back, key, "cat /root/file"); err != nil || out != "kept" {
		t.Errorf("file content = %q, %v, want kept", out, err)
	}

	_, _ = w.run(back, key, "poweroff") // The power-off may break the session.
	ended := w.phase("web", v1alpha1.DeploymentEnded)
	if g := ended.Status.Guests[0]; g.Phase != v1alpha1.GuestEnded || g.Reason != "PoweredOff" {
		t.Errorf("guest = %+v, want Ended with the reason PoweredOff", g)
	}
	stop()
	w.startController("here", p)
	w.touch("web", "1")
	w.create(newDeployment("next")) // The new controller reconciles web before next.
	w.phase("next", v1alpha1.DeploymentReady)
	if is := w.get("web"); is.Status.Phase != v1alpha1.DeploymentEnded || is.Status.FencingToken != ended.Status.FencingToken {
		t.Errorf("the ended guest was restarted: %+v", is.Status)
	}
}

// The kill helper simulates a crash of the host by killing the only guest in dir.
func kill(t *testing.T, dir string) (killed string) {
	t.Helper()
	found := supervisors(t, dir)
	if len(found) != 1 {
		t.Fatalf("processes = %v, want one", found)
	}
	pid, err := strconv.Atoi(filepath.Base(filepath.Dir(found[0])))
	if err != nil {
		t.Fatal(err)
	}
	if err := syscall.Kill(pid, syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	return found[0]
}
