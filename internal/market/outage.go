package market

import (
	"errors"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/atproto/pdsnet"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// OutageReason returns the condition reason for a failed read of another account. It returns "" if
// err is nil, if the account has answered with something unusable, or if its address is not allowed.
func OutageReason(err error) string {
	switch {
	case errors.Is(err, pdsnet.ErrAddressRefused):
		return ""
	case errors.Is(err, atproto.ErrDirectoryUnavailable):
		return v1alpha1.ReasonDirectoryUnavailable
	case errors.Is(err, atproto.ErrRepoInactive), errors.Is(err, atproto.ErrRepoNotFound):
		return v1alpha1.ReasonPeerInactive
	case errors.Is(err, atproto.ErrUnavailable), errors.Is(err, atproto.ErrRateLimited):
		return v1alpha1.ReasonPeerPDSUnavailable
	}
	return ""
}
