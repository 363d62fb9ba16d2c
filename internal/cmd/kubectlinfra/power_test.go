package kubectlinfra

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"socialweb.computer/infra-apiserver/internal/testutil/testdev"
	"socialweb.computer/infra-apiserver/internal/testutil/testguest"
	"socialweb.computer/infra-apiserver/internal/testutil/testport"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// deployWeb starts a dev server that can run guests. It then deploys an Infra named "web" that has
// the given contracts.
func deployWeb(t *testing.T, contracts ...v1alpha1.Contract) plugin {
	t.Helper()
	p := plugin{testdev.Start(t, testdev.Options{Controller: true, Guests: testguest.Program(t)})}
	web := &v1alpha1.Infra{ObjectMeta: metav1.ObjectMeta{Name: "web"}, Spec: v1alpha1.InfraSpec{Private: new(false), Contracts: contracts}}
	_, err := p.Client.SocialwebV1alpha1().Infras().Create(t.Context(), web, metav1.CreateOptions{})
	require.NoError(t, err)
	p.awaitWeb(t, v1alpha1.ConditionReady, "AsAsked")
	return p
}

// awaitWeb waits until a condition of the Infra named "web" has the given reason.
func (p plugin) awaitWeb(t *testing.T, kind, reason string) (web *v1alpha1.Infra) {
	t.Helper()
	testwait.Until(t, kind+" with reason "+reason, func() (err error) {
		if web, err = p.Client.SocialwebV1alpha1().Infras().Get(t.Context(), "web", metav1.GetOptions{}); err != nil {
			return err
		}
		if c := meta.FindStatusCondition(web.Status.Conditions, kind); c == nil || c.Reason != reason || c.ObservedGeneration != web.Generation {
			return fmt.Errorf("the conditions are %+v", web.Status.Conditions)
		}
		return nil
	})
	return web
}

func (p plugin) patchWeb(t *testing.T, contract string) {
	t.Helper()
	_, err := p.Client.SocialwebV1alpha1().Infras().Patch(t.Context(), "web", types.StrategicMergePatchType, []byte(`{"spec":{"contracts":[`+contract+`]}}`), metav1.PatchOptions{})
	require.NoError(t, err)
}

func TestPowerCommandsKeepTheDisk(t *testing.T) {
	t.Parallel()
	p := deployWeb(t, v1alpha1.Contract{
		Name: "front", State: v1alpha1.ContractRequested, Replace: v1alpha1.ReplaceOnChange, OnPowerOff: v1alpha1.PowerOffStop,
		UserData: "#!/bin/sh\necho once >> /root/kept\n",
	})
	p.awaitWeb(t, v1alpha1.ConditionContractsConfigured, "Applied")
	deployments := p.Hosting.ManagedDeployments()
	before, err := deployments.List(t.Context(), metav1.ListOptions{})
	require.NoError(t, err)
	suspend := func(suspension string) {
		_, err := deployments.Patch(t.Context(), before.Items[0].Name, types.MergePatchType, []byte(`{"spec":{"suspension":`+suspension+`}}`), metav1.PatchOptions{})
		require.NoError(t, err)
	}
	// expectNewBoot checks that the guest has booted since the previous call. It runs mkdir in the
	// guest, with a directory name that contains the start time of PID 1. Without a new boot, that
	// directory already exists, so mkdir fails.
	expectNewBoot := func() {
		t.Helper()
		require.Equal(t, "once\n", p.run(t, "ssh", "web", "front", "--", `mkdir boot-$(cut -d" " -f22 /proc/1/stat) && cat kept`))
	}
	expectNewBoot()

	require.Equal(t, "infra.socialweb.computer/web contract/front stopped\n", p.run(t, "stop", "web", "front"))
	require.Contains(t, p.do(t.Context(), "ssh", "web", "front", "--", "true").err, "kubectl infra start")
	web := p.awaitWeb(t, v1alpha1.ConditionReady, "AsAsked")
	require.Equal(t, v1alpha1.ReasonStopped, web.Status.Guests[0].StopReason)
	p.run(t, "start", "web", "front")
	expectNewBoot()
	require.Contains(t, p.run(t, "start", "web", "front"), "(no change)")

	p.run(t, "restart", "web", "front")
	expectNewBoot()

	p.do(t.Context(), "ssh", "web", "front", "--", "poweroff")
	p.awaitWeb(t, v1alpha1.ConditionReady, v1alpha1.ReasonPoweredOff)
	p.run(t, "start", "web", "front")
	expectNewBoot()

	suspend(`{"reason":"the invoice is unpaid"}`)
	p.awaitWeb(t, v1alpha1.ConditionReady, v1alpha1.ReasonSuspended)
	require.Contains(t, p.do(t.Context(), "restart", "web", "front").err, "the invoice is unpaid")
	suspend("null")
	p.awaitWeb(t, v1alpha1.ConditionReady, "AsAsked")
	expectNewBoot()

	after, err := deployments.List(t.Context(), metav1.ListOptions{})
	require.NoError(t, err)
	require.Len(t, after.Items, 1)
	require.Equal(t, before.Items[0].UID, after.Items[0].UID)

	p.run(t, "stop", "web", "front")
	p.run(t, "release", "web", "front")
	p.run(t, "wait", "web", "--for=contract/front=Released")
	released := p.get(t, "web").Generation
	for _, command := range []string{"start web", "restart web --wait=false", "start web --all"} {
		p.refuses(t, "nothing was changed", command)
	}
	require.Equal(t, released, p.get(t, "web").Generation)
	p.run(t, "stop", "web")

	// The controller may not have seen the request when the start arrives.
	p.run(t, "stage", "web")
	p.run(t, "request", "web")
	p.run(t, "start", "web")
}

func TestGuestsFindTheirPeers(t *testing.T) {
	t.Parallel()
	p := deployWeb(t,
		v1alpha1.Contract{Name: "front", State: v1alpha1.ContractRequested},
		v1alpha1.Contract{Name: "back", State: v1alpha1.ContractRequested, Replace: v1alpha1.ReplaceOnChange})
	expectPeers := func(reason string) {
		t.Helper()
		testwait.Until(t, "the list of peers", func() error {
			var want []string
			guests := p.awaitWeb(t, v1alpha1.ConditionContractsCurrent, reason).Status.Guests
			for _, g := range slices.Backward(guests) {
				for _, e := range g.Endpoints {
					want = append(want, fmt.Sprintln(g.Contract, e.Name, e.Address, e.Port))
				}
			}
			if got := p.do(t.Context(), "ssh", "web", "front", "--", "cat /etc/infra/peers"); got.out != strings.Join(want, "") {
				return fmt.Errorf("got %+v, want %q", got, want)
			}
			return nil
		})
	}
	expectPeers("AsRequested")

	address, err := testport.Free()
	require.NoError(t, err)
	p.patchWeb(t, fmt.Sprintf(`{"name":"back","ports":[{"name":"http","port":%d}]}`, netip.MustParseAddrPort(address).Port()))
	expectPeers("AsRequested")
	connect := `set -- $(grep "^back ssh " /etc/infra/peers); bash -c "head -c 4 </dev/tcp/$3/$4"`
	require.Equal(t, "SSH-", p.run(t, "ssh", "web", "front", "--", connect))

	// This change requests a replacement guest. Local guests share the host's ports, and the old
	// guest still holds the port that the new guest needs. The replacement must therefore fail, and
	// the old guest must remain.
	p.patchWeb(t, `{"name":"back","vmName":"next"}`)
	expectPeers("ReplacementFailed")
	require.Contains(t, p.run(t, "tree", "web"), "PortTaken")

	p.run(t, "release", "web", "back")
	p.run(t, "wait", "web", "--for=contract/back=Released")
	expectPeers("AsRequested")
	p.run(t, "start", "web", "--all")
	p.refuses(t, "nothing was changed", "start web front back")
}
