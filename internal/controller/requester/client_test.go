package requester

import (
	"slices"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// A deployment's guests are requested through the account that stores the deployment's record. If
// that account is not writable, they are requested through the account of the default AtprotoRepo.
func TestRequestingRepo(t *testing.T) {
	t.Parallel()
	credentials := &v1alpha1.CredentialsReference{Name: "c"}
	repos := []any{
		&v1alpha1.AtprotoRepo{ObjectMeta: metav1.ObjectMeta{Name: "followed"}},
		&v1alpha1.AtprotoRepo{ObjectMeta: metav1.ObjectMeta{Name: "read"}, Spec: v1alpha1.AtprotoRepoSpec{CredentialsRef: credentials, Access: v1alpha1.AccessRead}},
		&v1alpha1.AtprotoRepo{ObjectMeta: metav1.ObjectMeta{Name: "default"}, Spec: v1alpha1.AtprotoRepoSpec{CredentialsRef: credentials, Default: true}},
		&v1alpha1.AtprotoRepo{ObjectMeta: metav1.ObjectMeta{Name: "own"}, Spec: v1alpha1.AtprotoRepoSpec{CredentialsRef: credentials, Access: v1alpha1.AccessReadWrite}},
	}
	for range 2 {
		for name, want := range map[string]string{"": "default", "followed": "default", "read": "default", "own": "own", "default": "default"} {
			if by, found := requestingRepo(repos, name); !found || by == nil || by.Name != want {
				t.Errorf("requestingRepo(%q) = %v, %t, want %s", name, by, found, want)
			}
		}
		slices.Reverse(repos)
	}
	if _, found := requestingRepo(repos, "none"); found {
		t.Error("an AtprotoRepo that does not exist was found")
	}
	if by, _ := requestingRepo(repos[3:], "followed"); by != nil {
		t.Errorf("requestingRepo without a default = %v, want nil", by)
	}
}
