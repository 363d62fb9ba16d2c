package client_test

import (
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"path"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/client-go/rest"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/client/guestdata"
	"socialweb.computer/infra-apiserver/internal/client/projects"
	"socialweb.computer/infra-apiserver/internal/client/provision"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// outageWorld is an API server with one running guest. It counts changes, but does not store them.
type outageWorld struct {
	*client.GuestPair
	client  *client.Client
	options *client.DataOptions
	// down is the state of the PDS, and reported is what the AtprotoRepo says about it.
	down, reported atomic.Bool
	changes        atomic.Int32
	// allowsStale makes lists succeed during the outage. A list then also updates the AtprotoRepo.
	allowsStale atomic.Bool
}

func newOutageWorld(t *testing.T) *outageWorld {
	w := &outageWorld{GuestPair: client.MovingPair()}
	w.Spec.Replace = v1alpha1.ReplaceOnChange
	w.Current.UID = "current"
	w.Current.Status.Attempt = &v1alpha1.ContractAttempt{Repo: "main"}
	w.Deployment.Status.Requests = []v1alpha1.ContractRequest{{Contract: "db", ComputeContract: "current", UID: "current"}}
	w.Deployment.Spec.Backups = []v1alpha1.ContractBackup{{Contract: "db"}}
	w.Current.Status.HeldAt.Time = time.Now()
	w.down.Store(true)
	w.reported.Store(true)
	server := httptest.NewServer(http.HandlerFunc(func(out http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodGet {
			w.changes.Add(1)
		}
		repo := &v1alpha1.AtprotoRepo{}
		if w.allowsStale.Load() {
			repo.Spec.StaleReads = v1alpha1.StaleReadsAllow
			if path.Base(r.URL.Path) == "infras" {
				w.reported.Store(w.down.Load())
			}
		}
		if w.reported.Load() {
			repo.Status.Conditions = client.Failing(v1alpha1.ConditionReachable, "Unavailable")
		}
		objects := map[string]any{"shop": client.ManifestOf(w.Deployment), "current": w.Current, "next": w.Next, "main": repo}
		objects["computecontracts"] = &v1alpha1.ComputeContractList{Items: []v1alpha1.ComputeContract{*w.Current, *w.Next}}
		if !w.down.Load() || w.allowsStale.Load() {
			objects["infras"] = &v1alpha1.InfraList{}
		}
		object, found := objects[path.Base(r.URL.Path)]
		if !found {
			out.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		out.Header().Set("Content-Type", "application/json")
		assert.NoError(t, json.NewEncoder(out).Encode(object))
	}))
	t.Cleanup(server.Close)
	var err error
	w.client, err = client.New(&rest.Config{Host: server.URL, QPS: -1})
	require.NoError(t, err)
	w.options = &client.DataOptions{Contracts: w.client, Confirm: func(context.Context, string) error { return nil }, Warn: func(string) {}}
	return w
}

func (w *outageWorld) change(ctx context.Context, edit provision.ContractEdit) (any, error) {
	return provision.ChangeContracts(ctx, w.client, w.Deployment.Target, &provision.ContractChange{
		Edit: edit, All: true, Confirm: func(context.Context, *client.Deployment, []string) error { return nil },
	})
}

func TestKnownOutageOfThePDSRefusesChanges(t *testing.T) {
	ctx := t.Context()
	larger := guestdata.Size{ComputeResources: v1alpha1.ComputeResources{Memory: new(resource.MustParse("2Gi"))}}
	for name, run := range map[string]func(*outageWorld) (any, error){
		"restore": func(w *outageWorld) (any, error) {
			return guestdata.Restore(ctx, w.client, w.DeclaredGuest, "none", w.options)
		},
		"resize": func(w *outageWorld) (any, error) {
			return guestdata.Resize(ctx, w.client, w.DeclaredGuest, larger, w.options)
		},
		"move": func(w *outageWorld) (any, error) {
			return guestdata.Move(ctx, w.client, w.DeclaredGuest, "did:plc:b", w.options)
		},
		"restart": func(w *outageWorld) (any, error) { return w.change(ctx, provision.Restart) },
		"stop":    func(w *outageWorld) (any, error) { return w.change(ctx, provision.Stop) },
		"deploy": func(w *outageWorld) (any, error) {
			edited := w.Spec.DeepCopy()
			edited.Ports = []v1alpha1.ContractPort{{Name: "http", Port: 80}}
			return guestdata.Reshape(ctx, w.client, w.DeclaredGuest, edited, w.options)
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newOutageWorld(t)
			_, err := run(w)
			require.ErrorContains(t, err, `nothing was changed, because the PDS of AtprotoRepo "main" is unavailable`)
			require.Zero(t, w.changes.Load())

			w.down.Store(false)
			_, err = run(w)
			require.NoError(t, err, "the condition is outdated")
		})
	}
}

func TestOutageIsDetectedAlthoughReadsMayBeStale(t *testing.T) {
	t.Parallel()
	w := newOutageWorld(t)
	w.allowsStale.Store(true)
	require.ErrorContains(t, w.client.CheckAccount(t.Context(), w.Current), "nothing was changed")
	w.down.Store(false)
	require.NoError(t, w.client.CheckAccount(t.Context(), w.Current), "the condition is outdated")
}

func TestPendingStopCanBeWithdrawnWithoutThePDS(t *testing.T) {
	w := newOutageWorld(t)
	w.Spec.PowerState = v1alpha1.PowerStopped
	_, err := w.change(t.Context(), provision.Start)
	require.NoError(t, err)
}

func TestWaitsNameThePDS(t *testing.T) {
	w := newOutageWorld(t)
	w.Deployment.Status.Contracts = []v1alpha1.ContractStatus{{Name: "db", Phase: v1alpha1.ContractPhaseDeployed}}
	w.Deployment.Status.States = []v1alpha1.GuestStatus{{
		Contract: "db", Verdict: v1alpha1.VerdictWaiting, Cause: v1alpha1.ReasonRepoUnavailable, Step: v1alpha1.StepChangingPower, Message: "cannot reach the PDS",
	}}
	for name, await := range map[string]func(context.Context, func(string)) error{
		"power": func(ctx context.Context, show func(string)) error {
			_, err := provision.AwaitPower(ctx, w.client, w.DeclaredGuest, show)
			return err
		},
		"replacement": func(ctx context.Context, show func(string)) error {
			w.down.Store(false) // The change is saved, but the requester has not reached the PDS yet.
			w.options.Wait = true
			w.options.Report = func(p client.Progress) { show(p.Obstacle) }
			edited := w.Spec.DeepCopy()
			edited.Ports = []v1alpha1.ContractPort{{Name: "http", Port: 80}}
			_, err := guestdata.Reshape(ctx, w.client, w.DeclaredGuest, edited, w.options)
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
			defer cancel()
			var shown string
			require.Error(t, await(ctx, func(message string) {
				shown = message
				cancel()
			}))
			require.Contains(t, shown, "the PDS")
		})
	}
}

func TestOutageThatOnlyAnotherGuestHasNoticedIsKnown(t *testing.T) {
	w := newOutageWorld(t)
	w.reported.Store(false)
	w.Next.Status.Attempt = w.Current.Status.Attempt
	w.Next.Status.Conditions = client.Failing(v1alpha1.ConditionRecordsWritable, v1alpha1.ReasonRepoUnavailable)
	_, err := w.change(t.Context(), provision.Restart)
	require.ErrorContains(t, err, "nothing was changed")
}

func TestMoveThatWaitsForThePDSBlocksNoUpdate(t *testing.T) {
	w := newOutageWorld(t)
	w.Deployment.Status.Replacements = []v1alpha1.ContractRequest{{Contract: "db", ComputeContract: "next", UID: "next"}}
	w.Next.Status.Receipt = nil
	w.Next.Status.Conditions = client.Failing(v1alpha1.ConditionRecordsWritable, v1alpha1.ReasonRepoUnavailable)
	guest, err := projects.CheckUpdate(t.Context(), w.client, w.DeclaredGuest)
	require.NoError(t, err)
	require.Equal(t, w.Current.UID, guest.UID)
}
