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

// A contract has data, but no entry in spec.backups. The error must name the entry if the contract is requested.
func TestHintForAMissingBackupsEntry(t *testing.T) {
	p := MovingPair()
	_, err := computeContract(p.Deployment, "db")
	require.ErrorContains(t, err, "has no entry in spec.backups")
	p.Spec.State = v1alpha1.ContractStaged
	_, err = computeContract(p.Deployment, "db")
	require.ErrorContains(t, err, "is not requested")
}

// The guest is stopped. The error must give the remedy once, with the guest's name.
func TestBackupOfAStoppedGuest(t *testing.T) {
	p := MovingPair()
	p.Current.Status.Conditions = []metav1.Condition{{
		Type: v1alpha1.ConditionGuestStopped, Status: metav1.ConditionTrue, Message: "the guest is stopped; the command `kubectl infra start` starts it",
	}}
	require.EqualError(t, p.Unavailable(p.Current), "only a running guest can be backed up, so run `kubectl infra start shop db` first: the guest is stopped")
}

// The user interrupts a wait. The error must say that the operation continues.
func TestInterruptedWait(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	server := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { cancel() }))
	defer server.Close()
	c, err := New(&rest.Config{Host: server.URL})
	require.NoError(t, err)
	_, err = c.AwaitEntry(ctx, MovingPair().DeclaredGuest, Quiet(), UntilReady)
	require.ErrorContains(t, err, "the operation continues")
}
