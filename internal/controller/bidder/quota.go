package bidder

import (
	"errors"
	"fmt"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
)

// overQuota checks whether a TenantQuota has rejected the deployment. If so, it returns the failure
// reason for the receipt. Otherwise, it returns "". The bidder does not retry after such a
// rejection, because the requester usually gives up before the quota has room again.
func overQuota(err error) string {
	var status apierrors.APIStatus
	if !apierrors.IsForbidden(err) || !errors.As(err, &status) || status.Status().Details == nil {
		return ""
	}
	reason := ""
	for _, c := range status.Status().Details.Causes {
		resource, of := strings.CutPrefix(string(c.Type), "quota-")
		if resource, unstated := strings.CutSuffix(resource, "-unstated"); of && unstated {
			return "the requester has a quota of " + resource + ": the request must specify how much the guest needs"
		}
		if of {
			reason = "the requester's quota is used up"
		}
	}
	return reason
}

// refusal checks whether the API server has rejected a deployment permanently. If so, it returns
// the failure reason for the receipt. Otherwise, it returns "". The reason names only the invalid
// field, because the server's message would repeat the requester's values.
func refusal(err error) string {
	if !apierrors.IsInvalid(err) && !apierrors.IsBadRequest(err) && !apierrors.IsRequestEntityTooLargeError(err) {
		return overQuota(err)
	}
	const invalid = "the request does not describe a valid guest"
	var status apierrors.APIStatus
	if errors.As(err, &status) {
		if d := status.Status().Details; d != nil && len(d.Causes) > 0 && d.Causes[0].Field != "" {
			return fmt.Sprintf("%s: the host refuses %.80q", invalid, d.Causes[0].Field)
		}
	}
	return invalid
}
