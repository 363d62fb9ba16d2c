package infra

import (
	"errors"
	"fmt"
	"net/http"
	"testing"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/lifecycle"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// The refusalsOf function converts an API server's rejection to a condition reason. It ignores
// transient errors, and errors that do not come from the API server.
func TestRefusals(t *testing.T) {
	answer := func(code int32, text string) error {
		return fmt.Errorf("wrapped: %w", &apierrors.StatusError{ErrStatus: metav1.Status{Code: code, Message: text}})
	}
	for text, c := range map[string]struct {
		err  error
		want string
	}{
		"quota":                        {answer(403, "exceeded quota: workspace one"), v1alpha1.ReasonQuotaExceeded},
		"no permission":                {answer(403, `User "x" cannot patch resource`), v1alpha1.ReasonForbidden},
		"unauthenticated":              {answer(401, "Unauthorized"), v1alpha1.ReasonForbidden},
		"a webhook":                    {answer(400, `admission webhook "x" denied the request: no`), v1alpha1.ReasonDenied},
		"a webhook with a custom code": {answer(409, `admission webhook "x" denied the request: no`), v1alpha1.ReasonDenied},
		"a policy":                     {answer(422, `"a" is forbidden: ValidatingAdmissionPolicy 'p' with binding 'b' denied request: no`), v1alpha1.ReasonDenied},
		"an unavailable webhook":       {answer(500, `Internal error occurred: failed calling webhook "x": dial tcp`), v1alpha1.ReasonWebhookFailed},
		"not valid":                    {apierrors.NewInvalid(contractsKind, "a", nil), v1alpha1.ReasonInvalid},
		"too large":                    {answer(413, "Request entity too large"), v1alpha1.ReasonInvalid},
		"a conflict":                   {answer(409, "Apply failed"), ""},
		"not there":                    {answer(404, "not found"), ""},
		"too often":                    {answer(429, "too many requests"), ""},
		"an outage":                    {answer(503, "away"), ""},
		"a timeout":                    {answer(504, "timeout"), ""},
		"a proxy":                      {apierrors.NewGenericServerResponse(http.StatusForbidden, "patch", contractsResource, "a", "<html>", 0, true), ""},
		"no answer":                    {errors.New("dial tcp: refused"), ""},
	} {
		got := refusalsOf(lifecycle.Create, "front", c.err)
		switch {
		case c.want == "" && len(got) == 0:
		case len(got) != 1 || got[0].Reason != c.want || got[0].Do != lifecycle.Create || got[0].Contract != "front" || got[0].Text == "":
			t.Errorf("%s: refusals = %+v, want reason %q", text, got, c.want)
		}
	}
}
