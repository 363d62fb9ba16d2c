package hostadmin

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"
	"sigs.k8s.io/yaml"

	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
)

// sampleHost has a drained offer with two guests, an offer with a problem, and a deployment that is not rented.
func sampleHost(t *testing.T) *Host {
	t.Helper()
	var offers []v1alpha1.ComputeOffer
	require.NoError(t, yaml.UnmarshalStrict([]byte(`
- metadata: {name: first}
  spec: {provider: qemu, keepEndedSeconds: 60, drain: {at: "2030-01-02T00:00:00Z"}}
  status: {keptDisks: {provider: qemu}, conditions: [{type: Ready, status: "True"}]}
- metadata: {name: second}
  status:
    conditions:
    - {type: ProviderReady, status: "False", reason: HostDiskFull, message: free some space}
    - {type: Ready, status: "False", reason: HostDiskFull, message: bidding is paused}
`), &offers))
	var deployments []v1alpha1.ManagedDeployment
	require.NoError(t, yaml.UnmarshalStrict([]byte(`
- metadata: {name: ab, labels: {hosting.socialweb.computer/offer: first}}
  spec: {provider: qemu, keepSeconds: 0, workloads: [{cpu: 1500m, memory: 2Gi}], eviction: {at: "2030-01-01T00:00:00Z"}}
  status: {phase: Stopped, guests: [{diskUsage: 5Mi}]}
- metadata: {name: abc, labels: {hosting.socialweb.computer/offer: first}}
  spec: {provider: qemu, workloads: [{}], eviction: {at: "2030-01-03T00:00:00Z"}}
- metadata: {name: manual}
  spec: {provider: qemu, workloads: [{replicas: 2}]}
  status: {guests: [{diskUsage: 5Mi}, {}]}
`), &deployments))
	return SummarizeHost(offers, deployments)
}

func TestHostSummarizesOffersAndGuests(t *testing.T) {
	h := sampleHost(t)
	used, err := json.Marshal([]any{h.Offers[0].Used, h.Offers[1].Used})
	require.NoError(t, err)
	require.JSONEq(t, `[{"cpu":"3","memory":"3Gi","storage":"20Gi","guests":2},{"cpu":"0","memory":"0","storage":"0","guests":0}]`, string(used))
	require.Equal(t, []string{"Draining", "NotReady"}, []string{h.Offers[0].State, h.Offers[1].State})
	require.Empty(t, h.Offers[0].Problems)
	require.Equal(t, []HostProblem{{"HostDiskFull", "free some space"}}, h.Offers[1].Problems)

	evicted, drained, manual := h.Guests[0], h.Guests[1], h.Guests[2]
	require.Equal(t, []int{1, 2}, []int{evicted.EndsAt.UTC().Day(), drained.EndsAt.UTC().Day()}, "the earlier of eviction and drain applies")
	require.Equal(t, []int32{0, 60}, []int32{*evicted.KeepSeconds, *drained.KeepSeconds})
	require.Equal(t, "5Mi", evicted.DiskUsage.String())
	require.Nil(t, manual.DiskUsage, "a total requires the usage of every guest")
	require.Equal(t, "2Gi", manual.Size.Memory.String())
}

func TestHostSelectsOnlyUnambiguousNames(t *testing.T) {
	h := sampleHost(t)
	h.Guests = append(h.Guests, HostedGuest{Name: "5a1d07", Offer: "first"}, HostedGuest{Name: "5a1d99", Offer: "first"}, HostedGuest{Name: "77e0c4", Offer: "first"})
	for name, want := range map[string]string{"ab": "ab", "abc": "abc", "manual": "manual", "77e0": "77e0c4"} {
		g, err := h.Guest(name)
		require.NoError(t, err)
		require.Equal(t, want, g.Name)
	}
	for name, want := range map[string]string{
		"5a1d": "including 5a1d07, 5a1d99", "77e": "at least 4 characters", "manu": "no hosted guest", "": "no hosted guest", "x": "no hosted guest",
	} {
		_, err := h.Guest(name)
		require.ErrorContains(t, err, want)
	}
	for _, name := range []string{"", "third"} {
		_, err := h.Offer(name)
		require.ErrorContains(t, err, "specify one of first, second")
	}
}
