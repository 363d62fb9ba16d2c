package guestdata

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/model/view"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// No status lists a backup. The error must distinguish an absent Infra from an Infra without backups.
func TestUnknownLatest(t *testing.T) {
	r := &BackupRef{}
	require.ErrorContains(t, r.unknownLatest("latest"), "names no guest")
	r.Repository = "shop/db"
	require.ErrorContains(t, r.unknownLatest("shop@latest"), "infra shop does not exist")
	r.Source = shopDatabase()
	require.ErrorContains(t, r.unknownLatest("shop@latest"), "take one with kubectl infra backup shop db")
}

func TestAnOutageDoesNotHideAnUnsavedRecoveryKey(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusServiceUnavailable)
	}))
	defer server.Close()
	c, err := client.New(&rest.Config{Host: server.URL})
	require.NoError(t, err)
	warnings := RecoveryWarnings(t.Context(), c, shopDatabase(), c)
	require.Len(t, warnings, 1)
	require.Contains(t, warnings[0], "cannot tell whether you have saved the recovery key")
	require.Equal(t, warnings[0], RecoveryReminder(warnings), "a later deploy must say so too")
}

func TestReminderNamesTheCommandThatShowsAllWarnings(t *testing.T) {
	require.Empty(t, RecoveryReminder(nil))
	require.Contains(t, RecoveryReminder([]string{ExportKeyAdvice}), "run: kubectl infra status")
	require.Contains(t, RecoveryReminder([]string{sameDiskAdvice, ExportKeyAdvice}), "run: sudo infra-apiserver standalone status")
}

// shopDatabase returns a contract that declares /srv as data.
func shopDatabase() client.DeclaredGuest {
	infra := &v1alpha1.Infra{ObjectMeta: metav1.ObjectMeta{Name: "shop"}}
	infra.Spec.Contracts = []v1alpha1.Contract{{Name: "db", Data: &v1alpha1.ContractData{Paths: []string{"/srv"}}}}
	return client.DeclaredGuest{Deployment: view.AsDeployment(infra), Contract: "db"}
}
