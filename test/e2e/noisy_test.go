//go:build e2e

package e2e

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	flowcontrolv1 "k8s.io/api/flowcontrol/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"
	"k8s.io/utils/ptr"

	"socialweb.computer/infra-apiserver/internal/testutil/testhttp"
	"socialweb.computer/infra-apiserver/test/e2e/harness"
)

// In this test, one user sends too many requests. The cluster's FlowSchemas must throttle that user
// with 429 and Retry-After, and must not affect other users (kubernetes-sigs/kueue#1430).
func TestNoisyUserIsHeldBack(t *testing.T) {
	t.Parallel()
	name := harness.Name(t)
	const list = "/apis/socialweb.computer/v1alpha1/infras?resourceVersion=0"
	makeFlow(t, name)
	replica := plane.Replicas[0]
	noisy := newGetter(t, replica.Direct(plane.ConfigFor(t, name)))
	others := newGetter(t, replica.Direct(plane.Config()))
	// Once the replica has seen the FlowSchema, it limits the user to two concurrent requests. It
	// does not queue further requests. The test sends list requests, because a watch counts against
	// this limit only during its startup.
	harness.Eventually(t, func(ctx context.Context) error {
		var refused, served atomic.Int32
		var wg sync.WaitGroup
		for range 30 {
			wg.Go(func() {
				for range 4 {
					switch status, header, err := noisy(ctx, list); {
					case err != nil:
						t.Error(err)
					case status == http.StatusOK:
						served.Add(1)
					case status == http.StatusTooManyRequests:
						refused.Add(1)
						if after, err := strconv.Atoi(header.Get("Retry-After")); err != nil || after < 1 {
							t.Errorf("429 with Retry-After %q, want at least 1", header.Get("Retry-After"))
						}
					case status != http.StatusForbidden: // A 403 is expected until the replica sees the role binding.
						t.Errorf("the noisy user got %d, want 200 or 429", status)
					}
				}
			})
		}
		for range 10 {
			if status, _, err := others(ctx, list); err != nil || status != http.StatusOK {
				t.Errorf("another user got %d, %v; want 200", status, err)
			}
		}
		wg.Wait()
		if refused.Load() == 0 || served.Load() == 0 {
			return fmt.Errorf("of 120 requests, %d were refused and %d served", refused.Load(), served.Load())
		}
		return nil
	})
	metrics, err := plane.Metrics(t.Context(), replica)
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{
		`apiserver_flowcontrol_rejected_requests_total{flow_schema="` + name + `",priority_level="` + name + `"`,
		`apiserver_flowcontrol_dispatched_requests_total{flow_schema="exempt"`,
	} {
		if !strings.Contains(metrics, want) {
			t.Errorf("/metrics has no %s", want)
		}
	}
}

// makeFlow grants a user cluster-admin, and assigns the user to a priority level with minimal
// concurrency.
func makeFlow(t *testing.T, user string) {
	t.Helper()
	core, ctx := plane.Admin().Core, context.WithoutCancel(t.Context())
	level := &flowcontrolv1.PriorityLevelConfiguration{
		ObjectMeta: metav1.ObjectMeta{Name: user},
		Spec: flowcontrolv1.PriorityLevelConfigurationSpec{
			Type: flowcontrolv1.PriorityLevelEnablementLimited,
			Limited: &flowcontrolv1.LimitedPriorityLevelConfiguration{
				NominalConcurrencyShares: ptr.To(int32(1)), LendablePercent: ptr.To(int32(0)), BorrowingLimitPercent: ptr.To(int32(0)),
				LimitResponse: flowcontrolv1.LimitResponse{Type: flowcontrolv1.LimitResponseTypeReject},
			},
		},
	}
	schema := &flowcontrolv1.FlowSchema{
		ObjectMeta: metav1.ObjectMeta{Name: user},
		Spec: flowcontrolv1.FlowSchemaSpec{
			PriorityLevelConfiguration: flowcontrolv1.PriorityLevelConfigurationReference{Name: user},
			MatchingPrecedence:         2,
			Rules: []flowcontrolv1.PolicyRulesWithSubjects{{
				Subjects: []flowcontrolv1.Subject{{Kind: flowcontrolv1.SubjectKindUser, User: &flowcontrolv1.UserSubject{Name: user}}},
				ResourceRules: []flowcontrolv1.ResourcePolicyRule{{
					Verbs: []string{"*"}, APIGroups: []string{"*"}, Resources: []string{"*"}, ClusterScope: true, Namespaces: []string{"*"},
				}},
			}},
		},
	}
	binding := &rbacv1.ClusterRoleBinding{
		ObjectMeta: metav1.ObjectMeta{Name: user},
		RoleRef:    rbacv1.RoleRef{APIGroup: rbacv1.GroupName, Kind: "ClusterRole", Name: "cluster-admin"},
		Subjects:   []rbacv1.Subject{{APIGroup: rbacv1.GroupName, Kind: rbacv1.UserKind, Name: user}},
	}
	_, err := core.RbacV1().ClusterRoleBindings().Create(ctx, binding, metav1.CreateOptions{})
	_, err2 := core.FlowcontrolV1().PriorityLevelConfigurations().Create(ctx, level, metav1.CreateOptions{})
	_, err3 := core.FlowcontrolV1().FlowSchemas().Create(ctx, schema, metav1.CreateOptions{})
	if err := errors.Join(err, err2, err3); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := errors.Join(
			core.FlowcontrolV1().FlowSchemas().Delete(ctx, user, metav1.DeleteOptions{}),
			core.FlowcontrolV1().PriorityLevelConfigurations().Delete(ctx, user, metav1.DeleteOptions{}),
			core.RbacV1().ClusterRoleBindings().Delete(ctx, user, metav1.DeleteOptions{}),
		); err != nil {
			t.Error(err)
		}
	})
}

// newGetter returns a function that sends GET requests with the credentials in c and does not
// retry.
func newGetter(t *testing.T, c *rest.Config) func(ctx context.Context, path string) (int, http.Header, error) {
	t.Helper()
	client, err := rest.HTTPClientFor(c)
	if err != nil {
		t.Fatal(err)
	}
	return func(ctx context.Context, path string) (int, http.Header, error) {
		a, err := testhttp.Get(ctx, client, c.Host+path)
		return a.Status, a.Header, err
	}
}
