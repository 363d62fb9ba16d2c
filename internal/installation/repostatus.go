package installation

import (
	"context"
	"fmt"
	"time"

	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/util/retry"
	"k8s.io/klog/v2"

	"socialweb.computer/infra-apiserver/internal/installation/localserver"
	"socialweb.computer/infra-apiserver/internal/problem"
	"socialweb.computer/infra-apiserver/internal/util/units"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
	typed "socialweb.computer/infra-apiserver/pkg/generated/clientset/versioned/typed/socialweb/v1alpha1"
)

// reportInterval is the pause after a failed write of the status, and between two checks of the store.
const reportInterval = 5 * time.Second

// reportStore keeps the AtprotoRepo's condition StoreAlmostFull up to date until ctx is canceled.
func reportStore(ctx context.Context, server *rest.Config, usage func() localserver.Usage) {
	var reported *bool
	wait.UntilWithContext(ctx, func(ctx context.Context) {
		u := usage()
		if reported != nil && *reported == u.AlmostFull() {
			return
		}
		reported = new(u.AlmostFull())
		report(ctx, server, func(s *v1alpha1.AtprotoRepoStatus) {
			if !u.AlmostFull() {
				meta.RemoveStatusCondition(&s.Conditions, problem.ConditionStoreAlmostFull)
				return
			}
			meta.SetStatusCondition(&s.Conditions, metav1.Condition{
				Type: problem.ConditionStoreAlmostFull, Status: metav1.ConditionTrue, Reason: problem.ConditionStoreAlmostFull,
				Message: fmt.Sprintf("the embedded store has more than %s of data, and every write fails at %s", units.FormatSize(u.Live), units.FormatSize(u.Quota)),
			})
		})
	}, reportInterval)
}

// report changes the status of the installation's AtprotoRepo. It retries until it succeeds or ctx is canceled.
func report(ctx context.Context, server *rest.Config, change func(*v1alpha1.AtprotoRepoStatus)) {
	_ = wait.PollUntilContextCancel(ctx, reportInterval, true, func(ctx context.Context) (bool, error) {
		err := updateRepoStatus(ctx, server, change)
		if err != nil {
			klog.FromContext(ctx).V(1).Info("Failed to update the status of the AtprotoRepo", "err", err)
		}
		return err == nil, nil
	})
}

func updateRepoStatus(ctx context.Context, server *rest.Config, change func(*v1alpha1.AtprotoRepoStatus)) error {
	api, err := typed.NewForConfig(server)
	if err != nil {
		return err
	}
	return retry.RetryOnConflict(retry.DefaultBackoff, func() error {
		repo, err := api.AtprotoRepos().Get(ctx, RepoName, metav1.GetOptions{})
		if err != nil {
			return err
		}
		before := repo.Status.DeepCopy()
		if change(&repo.Status); equality.Semantic.DeepEqual(before, &repo.Status) {
			return nil
		}
		_, err = api.AtprotoRepos().UpdateStatus(ctx, repo, metav1.UpdateOptions{FieldManager: "infra-installation"})
		return err
	})
}
