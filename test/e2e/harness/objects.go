package harness

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/rand"

	"socialweb.computer/infra-apiserver/internal/testutil/testchild"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// Name returns a unique object name that starts with the test's name, truncated if necessary.
func Name(t testing.TB) string {
	t.Helper()
	base := strings.Map(func(r rune) rune {
		switch {
		case r >= 'a' && r <= 'z', r >= '0' && r <= '9':
			return r
		default:
			return '-'
		}
	}, strings.ToLower(strings.TrimPrefix(t.Name(), "Test")))
	return strings.Trim(base[:min(len(base), 40)], "-") + "-" + rand.String(5)
}

// NewInfra returns an Infra with one contract. It does not create the object.
func NewInfra(name string) *v1alpha1.Infra {
	return &v1alpha1.Infra{
		TypeMeta:   metav1.TypeMeta{APIVersion: v1alpha1.SchemeGroupVersion.String(), Kind: "Infra"},
		ObjectMeta: metav1.ObjectMeta{Name: name},
		Spec:       v1alpha1.InfraSpec{Description: "of " + name, Contracts: []v1alpha1.Contract{{Name: "web"}}},
	}
}

// Infra creates an Infra with a unique name and returns the name. The Infra is deleted when the
// test ends.
func (p *Plane) Infra(t testing.TB, change ...func(*v1alpha1.Infra)) string {
	t.Helper()
	o := NewInfra(Name(t))
	for _, f := range change {
		f(o)
	}
	if _, err := p.clients.Infra.SocialwebV1alpha1().Infras().Create(t.Context(), o, metav1.CreateOptions{}); err != nil {
		t.Fatal(Explain(err))
	}
	t.Cleanup(func() { p.RemoveInfra(t, o.Name) })
	return o.Name
}

// RemoveInfra deletes an Infra if it exists. It is safe to call from t.Cleanup.
func (p *Plane) RemoveInfra(t testing.TB, name string) {
	t.Helper()
	err := p.clients.Infra.SocialwebV1alpha1().Infras().Delete(context.WithoutCancel(t.Context()), name, metav1.DeleteOptions{})
	if err != nil && !apierrors.IsNotFound(err) {
		t.Error(err)
	}
}

// Eventually calls check until it returns nil. The test fails after testchild.StartTimeout.
func Eventually(t testing.TB, check func(context.Context) error) {
	t.Helper()
	if err := testchild.Eventually(t.Context(), check); err != nil {
		t.Fatal(err)
	}
}

// Poll is like Eventually, but returns an error instead of failing the test. The error is the last
// one from check, or the context's error.
func Poll(ctx context.Context, check func(context.Context) error) error {
	return testchild.Eventually(ctx, check)
}

// Available waits until the APIService's Available condition equals want. If want is true, it also
// waits until the aggregator forwards requests and lists this API in discovery.
func (p *Plane) Available(t testing.TB, want bool) {
	t.Helper()
	Eventually(t, func(ctx context.Context) error { return p.availableIs(ctx, want) })
}

// Explain appends the causes of an API error to its message. The aggregator's own errors are not
// Status objects, and client-go puts their text only in the causes.
func Explain(err error) error {
	var status apierrors.APIStatus
	if !errors.As(err, &status) || status.Status().Details == nil {
		return err
	}
	for _, c := range status.Status().Details.Causes {
		err = fmt.Errorf("%w: %s %s", err, c.Type, c.Message)
	}
	return err
}
