package api

import (
	"errors"
	"slices"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// The metric series of an AtprotoRepo exist only while the repository is mounted.
func TestSeriesAreRemovedWithTheirRepository(t *testing.T) {
	t.Parallel()
	e := newEnv(t, onEmbedded(t))
	has := func() bool {
		return slices.ContainsFunc(e.scrape(t)["infra_apiserver_repository_reachable"].series,
			func(s series) bool { return s.labels["atprotorepo"] == "short-lived" })
	}
	repo := &v1alpha1.AtprotoRepo{
		ObjectMeta: metav1.ObjectMeta{Name: "short-lived"},
		Spec:       v1alpha1.AtprotoRepoSpec{DID: e.account.DID, PDS: e.proxy.URL(), Access: v1alpha1.AccessRead},
	}
	if _, err := e.client.AtprotoRepos().Create(t.Context(), repo, metav1.CreateOptions{}); err != nil {
		t.Fatal(err)
	}
	waitFor(t, "the AtprotoRepo's series", func() error {
		if !has() {
			return errors.New("no series exists")
		}
		return nil
	})
	if err := e.client.AtprotoRepos().Delete(t.Context(), repo.Name, metav1.DeleteOptions{}); err != nil {
		t.Fatal(err)
	}
	waitFor(t, "removal of the series", func() error {
		if has() {
			return errors.New("the series still exist")
		}
		return nil
	})
}
