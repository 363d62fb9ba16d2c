// Package testlimit provides the API server's answer to a rate limit, for fakes of that server.
package testlimit

import (
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/atproto"
)

// Exceeded returns the error for an account whose limit resets after the given number of seconds.
func Exceeded(seconds int) error {
	err := apierrors.NewTooManyRequests("the write budget is exhausted", seconds)
	err.ErrStatus.Details.Causes = []metav1.StatusCause{{Type: atproto.CauseRateLimited}}
	return err
}
