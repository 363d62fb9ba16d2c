package kubectlinfra

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"socialweb.computer/infra-apiserver/internal/testutil/testwait"
	"socialweb.computer/infra-apiserver/lexicons"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// The host schedules an eviction, cancels it, and then evicts the guest at once. The tenant must see
// each change, and must get its file back with an undelete.
func TestEvictedGuestGetsNoticeAndKeepsItsDisk(t *testing.T) {
	w := newHostWorld(t)
	name := w.rent().Name
	w.run(t, "ssh", "web", "front", "--", "echo kept > file")
	setEviction := func(value string) {
		t.Helper()
		w.must(w.Hosting.ManagedDeployments().Patch(t.Context(), name, types.MergePatchType, []byte(`{"spec":{"eviction":`+value+`}}`), metav1.PatchOptions{}))
	}
	awaitEnding := func(want bool) (ending *metav1.Condition) {
		t.Helper()
		testwait.Until(t, "the Ending condition", func() error {
			conditions := w.get(t, "web").Status.Conditions
			if ending = meta.FindStatusCondition(conditions, v1alpha1.ConditionEnding); meta.IsStatusConditionTrue(conditions, v1alpha1.ConditionEnding) != want {
				return fmt.Errorf("got %v, want Ending=%t", ending, want)
			}
			return nil
		})
		return ending
	}

	setEviction(`{"at":"2100-01-01T00:00:00Z","reason":"too loud"}`)
	require.Regexp(t, "2100-01-01T00:00:00Z.*too loud", awaitEnding(true).Message)
	require.Equal(t, "free 2100-01-01T00:00:00Z", w.run(t, "list", "web/front", "-o", "jsonpath={.items[0].price} {.items[0].endsAt}"))
	require.Regexp(t, "^Warning: .*2100-01-01T00:00:00Z.*too loud\n$", w.do(t.Context(), "exec", "root@web", "--", "true").err)
	w.run(t, "scp", "root@web:file", t.TempDir())
	require.NotZero(t, w.do(t.Context(), "exec", "stranger@web", "--", "true").code, "the login must use the given user")
	require.Contains(t, w.do(t.Context(), "ssh", "web", "hostname").err, "put -- before it")
	require.Contains(t, w.do(t.Context(), "exec", "wbe", "--", "true").err, "run kubectl infra list")
	require.Contains(t, w.do(t.Context(), "resume", "web").err, "kubectl infra host resume")
	setEviction("null")
	awaitEnding(false)
	w.wantFile("kept", "web", "front")

	setEviction(fmt.Sprintf(`{"at":%q,"reason":"still too loud"}`, time.Now().UTC().Format(time.RFC3339)))
	receipt := w.awaitRecord(lexicons.MarketReceipt, name, "state", "failed").Value
	require.Equal(t, "still too loud", receipt["reason"])
	require.NotEmpty(t, receipt["keptUntil"])
	w.run(t, "wait", "web", "--for=contract/front=Failed")
	for _, args := range [][]string{{"start", "web"}, {"create", "web"}, {"list", "-o", "wide"}} {
		r := w.do(t.Context(), args...)
		require.Contains(t, r.out+r.err, "kubectl infra undelete web", args)
		require.NotContains(t, r.out+r.err, "kubectl infra delete", args)
	}
	w.run(t, "undelete", "web", "front")
	w.wantFile("kept", "web", "front")
}
