package kubectlinfra

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/rest"
	"k8s.io/utils/clock"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/client/undelete"
	"socialweb.computer/infra-apiserver/internal/market/recovery"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
	"socialweb.computer/infra-apiserver/lexicons"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// deployWithFile creates an Infra with a contract named "vm". It writes the Infra's name to a file
// in the guest, and returns the award.
func (w *hostWorld) deployWithFile(name string, private bool, keepSeconds *int32) string {
	w.t.Helper()
	w.must(w.Client.SocialwebV1alpha1().Infras().Create(w.t.Context(), &v1alpha1.Infra{
		ObjectMeta: metav1.ObjectMeta{Name: name},
		Spec:       v1alpha1.InfraSpec{Private: &private, Contracts: []v1alpha1.Contract{{Name: "vm", State: v1alpha1.ContractRequested, KeepSeconds: keepSeconds}}},
	}, metav1.CreateOptions{}))
	w.run(w.t, "wait", name, "--for=contract/vm=Deployed")
	w.run(w.t, "ssh", name, "vm", "--", "echo "+name+" > file")
	return w.get(w.t, name).Status.Guests[0].Award
}

func (w *hostWorld) wantFile(want string, guest ...string) {
	w.t.Helper()
	require.Equal(w.t, want+"\n", w.run(w.t, append(append([]string{"ssh"}, guest...), "--", "cat file")...))
}

func (w *hostWorld) wantRefusal(want string, args ...string) {
	w.t.Helper()
	r := w.do(w.t.Context(), args...)
	require.NotZero(w.t, r.code, "kubectl infra %v: %+v", args, r)
	require.Contains(w.t, r.err, want)
}

func (w *hostWorld) patchOffer(spec string) {
	w.t.Helper()
	offers := w.Hosting.ComputeOffers()
	w.must(offers.Patch(w.t.Context(), "local", types.MergePatchType, []byte(`{"spec":`+spec+`}`), metav1.PatchOptions{}))
	testwait.Until(w.t, "the changed offer", func() error {
		o, err := offers.Get(w.t.Context(), "local", metav1.GetOptions{})
		if err == nil && o.Status.ObservedGeneration != o.Generation {
			err = fmt.Errorf("the status is %+v", o.Status)
		}
		return err
	})
}

// awaitHostedDisks waits until the host's list of kept disks contains exactly the given disks.
func (w *hostWorld) awaitHostedDisks(want ...string) {
	w.t.Helper()
	testwait.Until(w.t, "the host's list of kept disks", func() error {
		out := w.run(w.t, "kept-disks", "--plc-url", w.PDS.URL)
		if !slices.Equal(regexp.MustCompile(`(?m)^[0-9a-f]{32}`).FindAllString(out, -1), want) {
			return fmt.Errorf("got %q, want %v", out, want)
		}
		return nil
	})
}

func TestUndeleteReplacesAGuestOnlyOnRequest(t *testing.T) {
	w := newHostWorld(t)
	first := w.deployWithFile("web", false, nil)
	require.Equal(t, new(int32(86400)), w.get(t, "web").Status.Guests[0].KeepSeconds)
	require.Contains(t, w.awaitRecord(lexicons.MarketOffering, "self", "$type", lexicons.MarketOffering).Value["features"], "keep")
	w.wantRefusal("in use by ComputeContract", "undelete", "web", "other", "--award", first)
	w.wantRefusal("no kept disk matches web vm", "undelete", "web", "vm")

	w.run(t, "stage", "web", "vm")
	w.run(t, "wait", "web", "--for=contract/vm=Staged")
	w.run(t, "request", "web", "vm")
	w.run(t, "wait", "web", "--for=contract/vm=Deployed")
	w.run(t, "ssh", "web", "vm", "--", "echo second > file")
	second := w.get(t, "web").Status.Guests[0].Award
	require.Regexp(t, first+` +web +vm +\S+ +default .* left\)`, w.run(t, "undelete", "--plc-url", w.PDS.URL))
	w.wantRefusal("use --replace", "undelete", "web")
	w.run(t, "undelete", "web", "--replace")
	w.run(t, "undelete", "web", "vm", "--award", first, "--replace") // A repetition changes nothing.
	w.wantFile("web", "web", "vm")

	w.run(t, "stop", "web", "vm")
	w.run(t, "release", "web", "vm")
	w.wantRefusal("2 kept disks match web vm", "undelete", "web", "vm")
	w.run(t, "undelete", "web", "vm", "--award", second)
	w.run(t, "start", "web", "vm")
	w.wantFile("second", "web", "vm")
	w.run(t, "undelete", "web", "old", "--award", first) // An earlier award of the disk still selects it.
	w.wantFile("web", "web", "old")
	require.Equal(t, "No kept disks found.\n", w.do(t.Context(), "undelete").err)
}

// A script that the record had returns without a choice to publish. A private script stays out of the record.
func TestUndeletePublishesOnlyWhatWasPublic(t *testing.T) {
	w := newHostWorld(t)
	const script = `[{"op":"add","path":"/spec/contracts/0/userData","value":"#!/bin/sh"}]`
	award := w.deployWithFile("web", true, nil)
	w.patchJSON(t, "web", script)
	w.run(t, "delete", "web", "--yes")
	w.create(t, "web")
	w.run(t, "undelete", "web", "vm", "--award", award)
	w.wantFile("web", "web", "vm")
	require.Empty(t, w.get(t, "web").Spec.Contracts[0].UserData)

	w.patchJSON(t, "web", script)
	award = w.get(t, "web").Status.Guests[0].Award
	w.patchJSON(t, "web", `[{"op":"remove","path":"/spec/private"},{"op":"remove","path":"/spec/contracts"}]`)
	w.run(t, "undelete", "web", "vm", "--award", award)
	web := w.get(t, "web")
	require.Equal(t, "#!/bin/sh", web.Spec.Contracts[0].UserData)
	require.Nil(t, web.Spec.Private)
}

func TestUndeleteAfterRefusalsAndLostStores(t *testing.T) {
	w := newHostWorld(t)
	award := w.deployWithFile("hidden", true, nil)
	w.must(nil, w.Client.SocialwebV1alpha1().Infras().Delete(t.Context(), "hidden", metav1.DeleteOptions{}))
	w.run(t, "wait", "hidden", "--for=delete")
	w.offline(func() { w.lose("endedguests") })
	w.wantRefusal("choose one with --award", "undelete", "hidden")
	w.wantRefusal(`"einfs" is neither a deployment nor`, "undelete", "einfs/batch", "--award", award)

	w.patchOffer(`{"drain":{"at":"2100-01-01T00:00:00Z","reason":"new disks"}}`)
	w.wantRefusal("the offer is being drained: new disks", "undelete", "hidden", "--award", award)
	w.patchOffer(`{"drain":null,"capacity":{"guests":0}}`)
	w.wantRefusal("not have enough capacity", "undelete", "hidden", "main", "--award", award)
	w.patchOffer(`{"capacity":null,"keepEndedSeconds":0}`)
	w.run(t, "undelete", "hidden", "main", "--award", award)
	w.wantFile("hidden", "hidden")

	w.offline(func() {
		w.lose("manageddeployments")
		w.lose("computecontracts")
	})
	w.run(t, "adopt", "hidden", "main")
	w.wantFile("hidden", "hidden")
	w.run(t, "stage", "hidden", "main")
	w.run(t, "undelete", "hidden") // The disk has the period of its first guest.
	w.wantFile("hidden", "hidden")
}

// An earlier command has bound the disk, but was killed before it requested the contract. The next
// command must not rely on the new award, which the requester may not have published yet.
func TestUndeleteContinuesAfterAnInterruption(t *testing.T) {
	w := newHostWorld(t)
	award := w.deployWithFile("db", true, nil)
	w.run(t, "stage", "db", "vm")
	api := recovery.Client{API: w.Client.SocialwebV1alpha1().RESTClient()}
	w.run(t, "wait", "db", "--for=contract/vm=Staged")
	w.must(api.Undelete(t.Context(), "default", recovery.SubresourceUndelete, recovery.AdoptRequest{Award: award, Kind: "Infra", Name: "db", Contract: "vm"}))
	config := rest.CopyConfig(w.Config)
	config.Wrap(func(rt http.RoundTripper) http.RoundTripper { return withoutRecords{rt} })
	c, err := client.New(config)
	require.NoError(t, err)
	ctx, cancel := context.WithTimeout(t.Context(), testwait.Timeout)
	defer cancel()
	_, undeleted, err := undelete.Run(ctx, c, undelete.Options{Target: client.Target{Kind: client.Infras, Name: "db"}, Messages: io.Discard, Clock: clock.RealClock{}})
	require.NoError(t, err)
	require.Equal(t, []string{"vm"}, undeleted)
	w.wantFile("db", "db")
}

// withoutRecords fails the requests that read an account's records.
type withoutRecords struct{ http.RoundTripper }

func (w withoutRecords) RoundTrip(r *http.Request) (*http.Response, error) {
	if strings.Contains(r.URL.Path, "/atprotorepos/") {
		return nil, fmt.Errorf("unexpected request for %s", r.URL.Path)
	}
	return w.RoundTripper.RoundTrip(r)
}

func TestDisksThatAreNotKept(t *testing.T) {
	w := newHostWorld(t)
	declined := w.deployWithFile("declined", false, new(int32(0)))
	brief := w.deployWithFile("brief", false, new(int32(1)))
	kept := w.deployWithFile("web", false, nil)
	w.run(t, "release", "web", "vm")
	w.wantRefusal("has not promised to keep", "undelete", "declined", "vm", "--award", kept, "--replace")
	w.run(t, "release", "declined", "vm")
	w.wantRefusal("did not keep the disk", "undelete", "declined", "--award", declined)
	w.run(t, "run", "-q", "--", "true") // An EphemeralInfra declines by default.

	w.run(t, "release", "brief", "vm")
	w.run(t, "wait", "brief", "--for=contract/vm=Released")
	testwait.Until(t, "the end of the period", func() error {
		if out := w.do(t.Context(), "undelete", "--plc-url", w.PDS.URL).out; strings.Contains(out, brief) {
			return fmt.Errorf("the list is %q", out)
		}
		return nil
	})
	w.wantRefusal("was kept only until", "undelete", "brief", "--award", brief)

	w.run(t, "wait", "web", "--for=contract/vm=Released")
	name := path.Base(w.get(t, "web").Status.Contracts[0].Receipt)
	w.awaitHostedDisks(name)
	w.wantRefusal("is not a kept disk", "kept-disks", "--delete", "typo")
	w.run(t, "kept-disks", "--delete", name)
	w.wantRefusal("the host has deleted it", "undelete", "web")
	require.Empty(t, w.get(t, "web").Status.Guests)
}

func TestUndeleteMovesAnEndedJobToAnInfra(t *testing.T) {
	w := newHostWorld(t)
	job := &v1alpha1.EphemeralInfra{ObjectMeta: metav1.ObjectMeta{Name: "job"}}
	job.Spec.Private, job.Spec.TTLSeconds = new(false), new(int32(600))
	job.Spec.Contracts = []v1alpha1.Contract{{
		Name: "vm", State: v1alpha1.ContractRequested, KeepSeconds: new(int32(3600)), UserData: "#!/bin/sh\necho result >> $HOME/file\npoweroff\n",
	}}
	w.must(w.Client.SocialwebV1alpha1().EphemeralInfras().Create(t.Context(), job, metav1.CreateOptions{}))
	w.run(t, "wait", "einf/job", "--for=contract/vm=Released")
	require.Equal(t, "infra.socialweb.computer/job contract/vm undeleted\n", w.run(t, "undelete", "job"))
	w.wantFile("result", "job")
}
