package dev

import (
	"testing"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/generated/clientset/versioned/fake"
)

func TestStartReplacesTheFormerDefaultEventSource(t *testing.T) {
	for stored, want := range map[v1alpha1.EventSourceType]v1alpha1.EventSourceType{
		v1alpha1.EventSourceFirehose: v1alpha1.EventSourceAuto, v1alpha1.EventSourcePoll: v1alpha1.EventSourcePoll,
	} {
		repo := &v1alpha1.AtprotoRepo{ObjectMeta: metav1.ObjectMeta{Name: repoName}, Spec: v1alpha1.AtprotoRepoSpec{EventSource: stored}}
		repos := fake.NewClientset(repo).SocialwebV1alpha1().AtprotoRepos()
		require.NoError(t, seedRepo(t.Context(), repos, &v1alpha1.AtprotoRepo{ObjectMeta: repo.ObjectMeta}, func(*v1alpha1.AtprotoRepoSpec) {}))
		got, err := repos.Get(t.Context(), repoName, metav1.GetOptions{})
		require.NoError(t, err)
		require.Equal(t, want, got.Spec.EventSource)
	}
}
