package notifier

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"
	testingclock "k8s.io/utils/clock/testing"

	"socialweb.computer/infra-apiserver/internal/model/view"
	"socialweb.computer/infra-apiserver/internal/problem"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
	typed "socialweb.computer/infra-apiserver/pkg/generated/clientset/versioned/typed/socialweb/v1alpha1"
)

// oneRepo is an API server with one AtprotoRepo.
type oneRepo struct {
	typed.SocialwebV1alpha1Interface
	typed.AtprotoRepoInterface
	repo v1alpha1.AtprotoRepo
}

func (s *oneRepo) AtprotoRepos() typed.AtprotoRepoInterface { return s }

func (s *oneRepo) Get(context.Context, string, metav1.GetOptions) (*v1alpha1.AtprotoRepo, error) {
	return s.repo.DeepCopy(), nil
}

func (s *oneRepo) List(context.Context, metav1.ListOptions) (*v1alpha1.AtprotoRepoList, error) {
	return &v1alpha1.AtprotoRepoList{Items: []v1alpha1.AtprotoRepo{*s.repo.DeepCopy()}}, nil
}

func (s *oneRepo) UpdateStatus(ctx context.Context, repo *v1alpha1.AtprotoRepo, _ metav1.UpdateOptions) (*v1alpha1.AtprotoRepo, error) {
	if ctx.Err() == nil {
		s.repo = *repo
	}
	return repo, ctx.Err()
}

// firstMessage runs a new notifier, and stops it at the moment at which a message arrives. The notifier cannot read
// the AtprotoRepo in its first check.
func (s *oneRepo) firstMessage(t *testing.T) string {
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	messages := make(chan string, 1)
	receiver := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		messages <- string(body)
		stop()
	}))
	defer receiver.Close()
	file := filepath.Join(t.TempDir(), "url")
	require.NoError(t, os.WriteFile(file, []byte(receiver.URL), 0o600))
	clock := testingclock.NewFakeClock(time.Now())
	n, err := New(Config{Server: &rest.Config{Host: receiver.URL}, Receivers: Receivers{URLFile: file}, Clock: clock})
	require.NoError(t, err)
	n.api = s

	n.check(ctx, &problem.Workspace{Unread: map[*view.Kind]error{view.AtprotoRepos: io.EOF}})
	for range time.Hour / checkInterval {
		clock.Step(checkInterval)
		n.check(ctx, &problem.Workspace{Repos: []v1alpha1.AtprotoRepo{s.repo}})
		if ctx.Err() != nil {
			return <-messages
		}
	}
	return ""
}

func TestProblemIsStoredBeforeItsMessageArrives(t *testing.T) {
	s := &oneRepo{}
	s.repo.Status.Conditions = []metav1.Condition{{Type: v1alpha1.ConditionReachable, Status: metav1.ConditionFalse, Reason: "Unavailable"}}
	require.Contains(t, s.firstMessage(t), "Unavailable")
	require.Len(t, s.repo.Status.Notified, 1)
	s.repo.Status.Conditions = nil
	require.Contains(t, s.firstMessage(t), "Ended: ")
}

func TestEndIsReportedAfterAStartWithoutTheServer(t *testing.T) {
	s := &oneRepo{}
	s.repo.Status.Notified = []v1alpha1.NotifiedProblem{{Object: "atprotorepo/main", Kind: view.AtprotoRepos.Name, Name: "main", Reason: "Unavailable"}}
	require.Contains(t, s.firstMessage(t), "Ended: atprotorepo/main: Unavailable")
}
