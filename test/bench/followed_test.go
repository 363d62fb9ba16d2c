package bench

import (
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/testutil/testinfra"
	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

const followedAccounts, appliesEach = 100, 20

// BenchmarkApplyBesideCollections counts the PDS requests of `kubectl apply` for a new Infra, which
// are a GET and a POST. All accounts share one quiet PDS, so the server does not poll.
func BenchmarkApplyBesideCollections(b *testing.B) {
	names := []string{"me"}
	for i := range followedAccounts {
		names = append(names, fmt.Sprint("followed", i))
	}
	pds := startCounted(b, names)
	e := startOn(b, pds.Server, pds.counted, nil, "--plc-url", pds.counted)
	alone := e.requestsPerApply(b, pds, "alone")
	for i, account := range pds.Accounts[1:] {
		e.follow(b, names[i+1], account.DID)
	}
	testwait.Until(b, "the collections", func() error {
		all, err := e.client.SocialwebV1alpha1().InfraCollections().List(b.Context(), metav1.ListOptions{})
		for i := 0; err == nil && i < len(all.Items); i++ {
			if !meta.IsStatusConditionTrue(all.Items[i].Status.Conditions, v1alpha1.ConditionReady) {
				err = fmt.Errorf("%s is not ready", all.Items[i].Name)
			}
		}
		return err
	})
	beside := e.requestsPerApply(b, pds, "beside")
	add(b, result{
		what: "PDS requests of an apply beside 100 prefixed collections", ours: fmt.Sprint(beside), theirs: fmt.Sprint("without collections: ", alone),
		goal: "≤ 1", where: "the barrier and the putRecord call, both for the default repository",
	}, float64(beside)/float64(alone))
}

func (e *env) follow(b *testing.B, name, did string) {
	b.Helper()
	api, named := e.client.SocialwebV1alpha1(), metav1.ObjectMeta{Name: name}
	repo := &v1alpha1.AtprotoRepo{ObjectMeta: named, Spec: v1alpha1.AtprotoRepoSpec{DID: did, Access: v1alpha1.AccessRead}}
	_, err := api.AtprotoRepos().Create(b.Context(), repo, metav1.CreateOptions{})
	require.NoError(b, err)
	spec := v1alpha1.InfraCollectionSpec{RepoRef: v1alpha1.RepoReference{Name: name}, NamePrefix: name + "-"}
	_, err = api.InfraCollections().Create(b.Context(), &v1alpha1.InfraCollection{ObjectMeta: named, Spec: spec}, metav1.CreateOptions{})
	require.NoError(b, err)
}

// requestsPerApply returns the median, which background work does not change.
func (e *env) requestsPerApply(b *testing.B, pds *countedPDS, prefix string) int64 {
	b.Helper()
	infras := e.client.SocialwebV1alpha1().Infras()
	var counts []int64
	for i := range appliesEach {
		name, before := fmt.Sprint(prefix, i), pds.requests.Load()
		_, err := infras.Get(b.Context(), name, metav1.GetOptions{})
		require.True(b, apierrors.IsNotFound(err), "got %v, want 404", err)
		_, err = infras.Create(b.Context(), testinfra.New(name, "new"), metav1.CreateOptions{})
		require.NoError(b, err)
		counts = append(counts, pds.requests.Load()-before)
	}
	slices.Sort(counts)
	return counts[len(counts)/2]
}
