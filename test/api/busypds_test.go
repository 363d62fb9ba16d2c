package api

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

func TestReadsOnABusyPDSAreConsistentWithoutResyncs(t *testing.T) {
	t.Parallel()
	accounts := embedded(t, "alice", "stranger")
	clients := accounts[0].pds.Clients()
	clients["alice"].Post(t, 1000)
	e := newEnv(t, accounts[0])
	require.Zero(t, e.proxy.Calls("com.atproto.sync.getRepo"), "downloads of the repository at the start")
	testwait.Until(t, "polling", func() error {
		clients["stranger"].Post(t, 200)
		repo := e.awaitRepo(t, v1alpha1.ConditionStreaming, metav1.ConditionTrue)
		if c := meta.FindStatusCondition(repo.Status.Conditions, v1alpha1.ConditionStreaming); c.Reason != "Polling" {
			return fmt.Errorf("eventSource is %s and the reason is %s", repo.Spec.EventSource, c.Reason)
		}
		return nil
	})
	e.create(t, newInfra("ours", "x"))
	require.Equal(t, []string{"ours"}, keys(e.objects(t)))

	const list = "com.atproto.repo.listRecords"
	listings := e.proxy.Calls(list)
	for i := range 5 {
		clients["alice"].Post(t, 3)
		require.Equal(t, []string{"ours"}, keys(e.objects(t)))
		name := fmt.Sprint("external", i)
		e.account.put(t, name, infraRecord("x"))
		require.Equal(t, []string{name, "ours"}, keys(e.objects(t)))
		e.account.remove(t, name)
	}
	require.Equal(t, listings, e.proxy.Calls(list), "listings after the owner's posts and edits")
}
