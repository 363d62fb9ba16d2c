package kubectlinfra

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/rest"

	"socialweb.computer/infra-apiserver/internal/testutil/testdev"
	"socialweb.computer/infra-apiserver/internal/testutil/testguest"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/generated/clientset/versioned"
)

// treeShows waits until the output of `tree web` contains all of the given texts. If a text starts
// with "!", the output must not contain the rest of that text.
func (p plugin) treeShows(t *testing.T, texts ...string) {
	t.Helper()
	testwait.Until(t, "the tree", func() error {
		tree := p.run(t, "tree", "web")
		for _, text := range texts {
			if rest, absent := strings.CutPrefix(text, "!"); strings.Contains(tree, rest) == absent {
				return fmt.Errorf("want %q in:\n%s", text, tree)
			}
		}
		return nil
	})
}

// No requester runs here, so the test writes the ComputeContract's status itself.
func TestDeploymentShowsTheStateOfItsGuests(t *testing.T) {
	t.Parallel()
	p := plugin{testdev.Start(t, testdev.Options{Controller: true})}
	p.create(t, "web", v1alpha1.Contract{Name: "front", State: v1alpha1.ContractRequested})
	p.treeShows(t, "no requester has claimed the contract yet")
	report := func(s v1alpha1.ComputeContractStatus) {
		contracts := p.Client.SocialwebV1alpha1().ComputeContracts()
		testwait.Until(t, "a status update", func() error {
			c, err := contracts.Get(t.Context(), "infra-web-front", metav1.GetOptions{})
			if err == nil {
				c.Status = s
				_, err = contracts.UpdateStatus(t.Context(), c, metav1.UpdateOptions{})
			}
			return err
		})
	}
	endpoint := v1alpha1.ContractEndpoint{Name: "ssh", Address: "guest.test", Port: 22}
	report(v1alpha1.ComputeContractStatus{Phase: v1alpha1.ComputeHeld, Endpoints: []v1alpha1.ContractEndpoint{endpoint}, Conditions: []metav1.Condition{
		{Type: v1alpha1.ConditionGuestReachable, Status: metav1.ConditionFalse, Reason: "Any", LastTransitionTime: metav1.Now()},
		{Type: v1alpha1.ConditionReceiptCurrent, Status: metav1.ConditionFalse, Reason: "Any", LastTransitionTime: metav1.Now()},
		{Type: v1alpha1.ConditionEnding, Status: metav1.ConditionTrue, Reason: "Any", Message: "drain", LastTransitionTime: metav1.Now()},
	}})
	p.treeShows(t, "Infra/web: Ready=False, GuestUnreachable", "infra-web-front: Ready=False, GuestUnreachable",
		"Infra/web: Ending=True, Notice: front (drain)", "Infra/web: ReceiptCurrent=False")
	testwait.Until(t, "the published status", func() error {
		if record := p.run(t, "record", "web", "-o", "json"); !strings.Contains(record, "deployed") || strings.Contains(record, endpoint.Address) {
			return errors.New(record)
		}
		return nil
	})
	if guests := p.get(t, "web").Status.Guests; len(guests) != 1 || guests[0].Endpoints[0] != endpoint {
		t.Errorf("status.guests = %+v, want one guest with the endpoint %v", guests, endpoint)
	}
	report(v1alpha1.ComputeContractStatus{Phase: v1alpha1.ComputeHeld, Conditions: []metav1.Condition{
		{Type: v1alpha1.ConditionGuestBooted, Status: metav1.ConditionFalse, Reason: v1alpha1.ReasonRescueMode, Message: "log in", LastTransitionTime: metav1.Now()},
	}})
	p.treeShows(t, "Infra/web: Ready=False, RescueMode", "infra-web-front: Ready=False, RescueMode: log in", "Infra/web: GuestBooted=False, RescueMode: front (log in)")
	report(v1alpha1.ComputeContractStatus{Phase: v1alpha1.ComputeHeld})
	p.treeShows(t, "!Infra/web:")

	const hostile = "\x1b[2J\u009b\nforged"
	report(v1alpha1.ComputeContractStatus{Phase: v1alpha1.ComputeFailed, Message: hostile})
	p.change(t, "web", func(o *v1alpha1.Infra) { o.Spec.Description = hostile })
	p.treeShows(t, "Ready=False, Failed")
	for _, line := range []string{"tree web", "wait web --for=phase=Deployed", "ssh web", "record web", "record web -o json", "request web front -o yaml"} {
		r := p.do(t.Context(), strings.Fields(line)...)
		if all := r.out + r.err; !strings.Contains(all, "forged") || strings.ContainsAny(all, "\x1b\u009b") || strings.Contains(all, "\nforged") {
			t.Errorf("%s: output = %q, want the message with its control characters escaped", line, all)
		}
	}
}

func TestRequesterExplainsWhyItWaits(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	p := plugin{testdev.Start(t, testdev.Options{DataDir: dir, Controller: true, Guests: testguest.Program(t)})}
	api := p.Client.SocialwebV1alpha1()
	web := &v1alpha1.Infra{ObjectMeta: metav1.ObjectMeta{Name: "web"}, Spec: v1alpha1.InfraSpec{
		Private:   new(true),
		Contracts: []v1alpha1.Contract{{Name: "front", State: v1alpha1.ContractRequested, UserData: "#!/bin/sh\nprintf '\\033[2J'\n"}},
		Secrets:   []v1alpha1.ContractSecret{{Contract: "front", SecretRef: v1alpha1.SecretReference{Name: "tls"}}},
	}}
	if _, err := api.Infras().Create(t.Context(), web, metav1.CreateOptions{}); err != nil {
		t.Fatal(err)
	}
	p.treeShows(t, "SecretMissing: front (the guest starts as soon as", "Pending")
	if err := os.MkdirAll(filepath.Join(dir, "secrets", "tls"), 0o700); err != nil {
		t.Fatal(err)
	}
	p.treeShows(t, "Deployed", "!Configured=", "!Infra/web:")
	for line, want := range map[string]string{"logs web": `\u001b[2J`, "logs web --raw": "\x1b[2J", "ssh web -- infra-guest log": "\x1b[2J"} {
		if out := p.run(t, strings.Fields(line)...); !strings.Contains(out, want) {
			t.Errorf("%s: got %q, want %q", line, out, want)
		}
	}

	c, err := api.ComputeContracts().Get(t.Context(), "infra-web-front", metav1.GetOptions{})
	if err != nil {
		t.Fatal(err)
	}
	patchRepo := func(spec string, wantWarning bool, dryRun ...string) {
		t.Helper()
		var warnings bytes.Buffer
		config := rest.CopyConfig(p.Config)
		config.WarningHandler, config.WarningHandlerWithContext = rest.NewWarningWriter(&warnings, rest.WarningWriterOptions{}), nil
		_, err := versioned.NewForConfigOrDie(config).SocialwebV1alpha1().AtprotoRepos().
			Patch(t.Context(), c.Status.Attempt.Repo, types.MergePatchType, []byte(`{"spec":{`+spec+`}}`), metav1.PatchOptions{DryRun: dryRun})
		if err != nil || strings.Contains(warnings.String(), "cannot be released") != wantWarning {
			t.Fatalf("%s: got warnings %q and error %v, want a warning: %t", spec, &warnings, err, wantWarning)
		}
	}
	for _, spec := range []string{`"credentialsRef":null`, `"access":"Read"`} {
		_, err := api.AtprotoRepos().Patch(t.Context(), c.Status.Attempt.Repo, types.MergePatchType, []byte(`{"spec":{`+spec+`}}`), metav1.PatchOptions{})
		require.ErrorContains(t, err, "release the guests first")
	}
	patchRepo(`"access":"None"`, true)
	p.treeShows(t, "Infra/web: RecordsWritable=False, RepoNotWritable")
	if err := api.Infras().Delete(t.Context(), "web", metav1.DeleteOptions{}); err != nil {
		t.Fatal(err)
	}
	p.treeShows(t, "Deleting: front (cannot release the guest", "!BidderFound")
	patchRepo(`"access":"ReadWrite"`, false)
	p.run(t, "wait", "web", "--for=delete")
	patchRepo(`"access":"Read"`, false)
}
