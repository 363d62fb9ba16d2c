package client

import (
	"context"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// No status lists a backup. The error must distinguish an absent Infra from an Infra without backups.
func TestUnknownLatest(t *testing.T) {
	r := &BackupRef{}
	require.ErrorContains(t, r.unknownLatest("latest"), "names no guest")
	r.Repository = "shop/db"
	require.ErrorContains(t, r.unknownLatest("shop@latest"), "infra shop does not exist")
	r.Source = movingPair().DeclaredGuest
	require.ErrorContains(t, r.unknownLatest("shop@latest"), "take one with kubectl infra backup shop db")
}

// A contract has data, but no entry in spec.backups. The error must name the entry if the contract is requested.
func TestHintForAMissingBackupsEntry(t *testing.T) {
	p := movingPair()
	_, err := computeContract(p.Deployment, "db")
	require.ErrorContains(t, err, "has no entry in spec.backups")
	p.spec.State = v1alpha1.ContractStaged
	_, err = computeContract(p.Deployment, "db")
	require.ErrorContains(t, err, "is not requested")
}

// The source of a clone declares /srv. Only a list with commas and paths that omit /srv must cause a warning.
func TestDataWarnings(t *testing.T) {
	o := &LastingOptions{From: &BackupRef{Source: movingPair().DeclaredGuest}}
	require.Empty(t, o.DataWarnings())
	o.DataPaths = []string{"/srv/", "/opt/a,b"}
	require.Empty(t, o.DataWarnings())
	o.DataPaths = []string{"/sr", "/opt/a,/opt/b"}
	warnings := o.DataWarnings()
	require.Len(t, warnings, 2)
	require.Contains(t, warnings[0], "repeat --data")
	require.Contains(t, warnings[1], `declares "/srv"`)
}

// The guest is stopped. The error must give the remedy once, with the guest's name.
func TestBackupOfAStoppedGuest(t *testing.T) {
	p := movingPair()
	p.current.Status.Conditions = []metav1.Condition{{
		Type: v1alpha1.ConditionGuestStopped, Status: metav1.ConditionTrue, Message: "the guest is stopped; the command `kubectl infra start` starts it",
	}}
	require.EqualError(t, p.unavailable(p.current), "only a running guest can be backed up, so run `kubectl infra start shop db` first: the guest is stopped")
}

// The user interrupts a wait. The error must say that the operation continues.
func TestInterruptedWait(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	server := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { cancel() }))
	defer server.Close()
	c, err := New(&rest.Config{Host: server.URL})
	require.NoError(t, err)
	_, err = c.follow(ctx, movingPair().DeclaredGuest, &DataOptions{Contracts: c}, nil)
	require.ErrorContains(t, err, "the operation continues")
}

func TestAnOutageDoesNotHideAnUnsavedRecoveryKey(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusServiceUnavailable)
	}))
	defer server.Close()
	c, err := New(&rest.Config{Host: server.URL})
	require.NoError(t, err)
	warnings := c.RecoveryWarnings(t.Context(), movingPair().DeclaredGuest, c)
	require.Len(t, warnings, 1)
	require.Contains(t, warnings[0], "cannot tell whether you have saved the recovery key")
}
