package requester

import (
	"slices"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// A contract asks by the account of its deployment's record, unless that is somebody else's.
func TestAskingRepo(t *testing.T) {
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
				t.Errorf("%q asks by %v, found %t", name, by, found)
			}
		}
		slices.Reverse(repos)
	}
	if _, found := requestingRepo(repos, "none"); found {
		t.Error("an AtprotoRepo that isn't there was found")
	}
	if by, _ := requestingRepo(repos[3:], "followed"); by != nil {
		t.Errorf("without a default it asks by %v", by)
	}
}
