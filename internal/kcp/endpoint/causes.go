// Package endpoint defines the reasons for which the kcp shard endpoint rejects a request. The server
// returns them as causes in the API status, so that setup tools can recognize this server and diagnose
// its configuration.
package endpoint

import metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

// These causes explain why the shard endpoint rejected a request.
const (
	// CauseShardsOnly means that the path belongs to the shard endpoint, but the client has no
	// certificate from the shard CA. Any client can receive this cause.
	CauseShardsOnly metav1.CauseType = "ShardCertificateRequired"
	// CauseName means that the shard CA signed the client's certificate, but the certificate's name
	// is not allowed. A client receives CauseName or CauseWrongPath only if its certificate is from
	// the shard CA.
	CauseName metav1.CauseType = "ShardNameNotAllowed"
	// CauseWrongPath means that the client is an allowed shard, but the path is outside the shard
	// endpoint.
	CauseWrongPath metav1.CauseType = "NotTheDoor"
)

// Details returns status details that contain the cause.
func Details(cause metav1.CauseType) *metav1.StatusDetails {
	return &metav1.StatusDetails{Causes: []metav1.StatusCause{{Type: cause}}}
}

// Cause returns the first of this package's causes in s, or "" if s contains none of them.
func Cause(s *metav1.Status) metav1.CauseType {
	if s == nil || s.Details == nil {
		return ""
	}
	for _, c := range s.Details.Causes {
		switch c.Type {
		case CauseShardsOnly, CauseName, CauseWrongPath:
			return c.Type
		}
	}
	return ""
}
