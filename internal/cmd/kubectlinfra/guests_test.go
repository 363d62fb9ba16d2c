package kubectlinfra

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/testutil/testdev"
	"socialweb.computer/infra-apiserver/internal/testutil/testguest"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// TestGuests checks the lifecycle of guests. A requested contract must get a guest, and OpenSSH's
// programs must be able to reach that guest. A job's log and exit code must be stored. Deleting the
// deployment must end its guests.
func TestGuests(t *testing.T) {
	t.Parallel()
	p := plugin{testdev.Start(t, testdev.Options{Controller: true, Guests: testguest.Program(t)})}
	infras := p.Client.SocialwebV1alpha1().Infras()
	web := &v1alpha1.Infra{ObjectMeta: metav1.ObjectMeta{Name: "web"}}
	web.Spec.Private = new(false)
	web.Spec.Contracts = []v1alpha1.Contract{
		{Name: "front", State: v1alpha1.ContractRequested, VMName: "front-1"},
		{Name: "job", State: v1alpha1.ContractRequested, UserData: "#!/bin/sh\necho working\nexit 7\n"},
		{Name: "large", State: v1alpha1.ContractRequested, Image: "debian-13"},
	}
	if _, err := infras.Create(t.Context(), web, metav1.CreateOptions{}); err != nil {
		t.Fatal(err)
	}
	p.run(t, "wait", "web", "--for=contract/front=Deployed")
	if out := p.run(t, "ssh", "web", "front", "--", "hostname"); out != "front-1\n" {
		t.Errorf("hostname = %q, want front-1", out)
	}
	if r := p.do(t.Context(), "ssh", "web", "front", "--", "exit 3"); r.code != 3 {
		t.Errorf("exit code %d, want 3\n%s", r.code, r.err)
	}

	file := filepath.Join(t.TempDir(), "a:b")
	if err := os.WriteFile(file, []byte("hi"), 0o600); err != nil {
		t.Fatal(err)
	}
	back := filepath.Join(t.TempDir(), "back")
	p.run(t, "scp", file, "web/front:/root/x y")
	p.run(t, "scp", "web/front:/root/x y", back)
	if got, err := os.ReadFile(back); err != nil || string(got) != "hi" {
		t.Errorf("the file after a round trip = %q, %v, want hi", got, err)
	}

	testwait.Until(t, "the end of the user data", func() error {
		c, err := p.Client.SocialwebV1alpha1().ComputeContracts().Get(t.Context(), "infra-web-job", metav1.GetOptions{})
		if err == nil && (c.Status.ExitCode == nil || *c.Status.ExitCode != 7) {
			err = fmt.Errorf("exit code = %v, want 7", c.Status.ExitCode)
		}
		return err
	})
	if log := p.run(t, "logs", "web", "job"); !strings.Contains(log, "working\n") {
		t.Errorf("log = %q, want the line working", log)
	}

	// The contract "large" requests an image that no bidder offers. It must fail, and the output of
	// `tree` must name the missing image.
	p.run(t, "wait", "web", "--for=contract/large=Failed")
	if tree := p.run(t, "tree", "web"); !strings.Contains(tree, `it has no image "debian-13"; it offers this-machine`) || !strings.Contains(tree, ", accepted") {
		t.Errorf("the tree lacks the missing image or the accepted bid:\n%s", tree)
	}
	if offers := p.run(t, "offers", "--directory=", "--plc-url", p.PDS.URL); !strings.Contains(offers, "this-machine") {
		t.Errorf("the offers lack the image this-machine:\n%s", offers)
	}

	t.Run("a lasting guest", func(t *testing.T) { testLastingGuest(t, p) })
	t.Run("ComputeContracts", func(t *testing.T) { testComputeContractGuests(t, p) })

	if err := infras.Delete(t.Context(), "web", metav1.DeleteOptions{}); err != nil {
		t.Fatal(err)
	}
	p.run(t, "wait", "web", "--for=delete")
	left, err := p.Hosting.ManagedDeployments().List(t.Context(), metav1.ListOptions{})
	if err != nil || len(left.Items) > 0 {
		t.Errorf("%d guests are left, want none (error: %v)", len(left.Items), err)
	}
}
