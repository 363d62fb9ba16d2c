package framework

import (
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// IsGone reports whether the API server itself answered that an object does not exist. Other 404
// responses can come from a proxy, from the aggregator, or from a server that does not serve the
// kind. Such responses do not prove that the object or its guest is gone.
func IsGone(err error) bool {
	return apierrors.IsNotFound(err) && !apierrors.HasStatusCause(err, metav1.CauseTypeUnexpectedServerResponse)
}

// IgnoreGone returns nil if IsGone(err) is true, and err otherwise.
func IgnoreGone(err error) error {
	if IsGone(err) {
		return nil
	}
	return err
}
