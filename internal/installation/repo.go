package installation

import (
	"context"
	"fmt"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/util/retry"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/generated/clientset/versioned"
	typed "socialweb.computer/infra-apiserver/pkg/generated/clientset/versioned/typed/socialweb/v1alpha1"
)

const (
	// RepoName is the name of the account's AtprotoRepo, and of its credentials.
	RepoName = "default"
	// settleTimeout is the longest time that startup waits for the AtprotoRepo or the offer. An
	// unresponsive PDS must not prevent the server from starting.
	settleTimeout = 10 * time.Second
)

// conflicts is the backoff for updates of the AtprotoRepo that fail with a Conflict. Updates are
// retried for a few seconds, because the server may be writing the object's status at the same
// time.
var conflicts = wait.Backoff{Steps: 9, Duration: 10 * time.Millisecond, Factor: 2, Jitter: 0.2}

// ReplaceFirehose changes the event source from Firehose to Auto. Firehose was the default in
// earlier versions.
func ReplaceFirehose(spec *v1alpha1.AtprotoRepoSpec) {
	if spec.EventSource == v1alpha1.EventSourceFirehose {
		spec.EventSource = v1alpha1.EventSourceAuto
	}
}

// EnsureRepo creates or updates the named AtprotoRepo. A new object refers to the credentials that
// have the same name. EnsureRepo calls the configure function on the spec of both a new and an
// existing object. It preserves the user's changes to other fields.
func EnsureRepo(ctx context.Context, server *rest.Config, name string, spec v1alpha1.AtprotoRepoSpec, configure func(*v1alpha1.AtprotoRepoSpec)) error {
	client, err := typed.NewForConfig(server)
	if err != nil {
		return err
	}
	repos, want := client.AtprotoRepos(), &v1alpha1.AtprotoRepo{ObjectMeta: metav1.ObjectMeta{Name: name}, Spec: spec}
	want.Spec.CredentialsRef = &v1alpha1.CredentialsReference{Name: name}
	configure(&want.Spec)
	_, err = repos.Create(ctx, want, metav1.CreateOptions{FieldManager: "dev"})
	if err == nil || !apierrors.IsAlreadyExists(err) {
		return err
	}
	return retry.RetryOnConflict(conflicts, func() error {
		r, err := repos.Get(ctx, want.Name, metav1.GetOptions{})
		if err != nil {
			return err
		}
		if r.Spec.DID != want.Spec.DID {
			return fmt.Errorf("AtprotoRepo %s uses account %s, not %s: the data directory or database belongs to another account", want.Name, r.Spec.DID, want.Spec.DID)
		}
		was := r.Spec
		if configure(&r.Spec); r.Spec == was {
			return nil
		}
		_, err = repos.Update(ctx, r, metav1.UpdateOptions{FieldManager: "dev"})
		return err
	})
}

// WaitForRepo waits until the AtprotoRepo is ready and its objects can be read. It returns a
// description of the state, which includes the reason if the wait timed out.
func WaitForRepo(ctx context.Context, c *rest.Config) (string, error) {
	client, err := versioned.NewForConfig(c)
	if err != nil {
		return "", err
	}
	infras := client.SocialwebV1alpha1().RESTClient()
	var last string
	waitCtx, cancel := context.WithTimeout(ctx, settleTimeout)
	defer cancel()
	err = wait.PollUntilContextCancel(waitCtx, readyPoll, true, func(ctx context.Context) (bool, error) {
		r, err := client.SocialwebV1alpha1().AtprotoRepos().Get(ctx, RepoName, metav1.GetOptions{})
		if err != nil {
			return false, err
		}
		if r.DeletionTimestamp != nil {
			last = v1alpha1.ReasonDeleting
			cancel()
			return false, nil
		}
		ready := meta.FindStatusCondition(r.Status.Conditions, v1alpha1.ConditionReady)
		if ready == nil || ready.ObservedGeneration != r.Generation {
			return false, nil
		}
		last = ready.Reason
		if ready.Status != metav1.ConditionTrue {
			return false, nil
		}
		// The Ready condition may be left over from an earlier start. Confirm it by listing Infras
		// with a consistent read.
		last = "NotReachable"
		err = infras.Get().Resource("infras").Param("limit", "1").MaxRetries(0).Do(ctx).Error()
		if apierrors.IsServiceUnavailable(err) || apierrors.IsTimeout(err) || apierrors.IsServerTimeout(err) || apierrors.IsTooManyRequests(err) {
			return false, nil
		}
		return err == nil, err
	})
	switch {
	case err == nil:
		return "is ready", nil
	case ctx.Err() == nil && wait.Interrupted(err):
		return fmt.Sprintf("is not ready yet (%s): kubectl describe atprotorepo %s", last, RepoName), nil
	default:
		return "", err
	}
}
