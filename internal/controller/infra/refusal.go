package infra

import (
	"errors"
	"net/http"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/lifecycle"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// refusalsOf converts an error to a refusal, or returns nil. Proxy errors, outages, conflicts and rate
// limits are not refusals, because they are temporary or concern only the operator.
func refusalsOf(do lifecycle.Verb, contract string, err error) []lifecycle.Refusal {
	var apiStatus apierrors.APIStatus
	if !errors.As(err, &apiStatus) || apierrors.HasStatusCause(err, metav1.CauseTypeUnexpectedServerResponse) {
		return nil
	}
	s := apiStatus.Status()
	reason := refusalReason(s.Code, s.Message)
	if reason == "" {
		return nil
	}
	return []lifecycle.Refusal{{Do: do, Contract: contract, Reason: reason, Text: s.Message}}
}

// refusalReason classifies an API error, or returns "" if the error is not a refusal. The status
// code does not show whether a quota, a webhook or a policy rejected the request. This function
// therefore matches the text of Kubernetes' error messages.
func refusalReason(code int32, text string) string {
	contains := func(phrase string) bool { return strings.Contains(text, phrase) }
	switch {
	case contains("failed calling webhook"):
		return v1alpha1.ReasonWebhookFailed
	case contains("denied the request"), contains("denied request: "):
		return v1alpha1.ReasonDenied
	case code == http.StatusForbidden && contains("exceeded quota: "):
		return v1alpha1.ReasonQuotaExceeded
	case code == http.StatusForbidden, code == http.StatusUnauthorized:
		return v1alpha1.ReasonForbidden
	case code == http.StatusBadRequest, code == http.StatusRequestEntityTooLarge, code == http.StatusUnprocessableEntity:
		return v1alpha1.ReasonInvalid
	}
	return ""
}
