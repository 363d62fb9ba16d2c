package dev

import (
	"context"

	"k8s.io/client-go/rest"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// RepoName is the name of the AtprotoRepo that Run creates, and of its credentials.
const RepoName = repoName

// Service replaces the parts of the dev server that suit only development: the embedded PDS, the second account
// and the access to private addresses. Package standalone provides it.
type Service struct {
	// DID is the account. Its credentials must already be in the data directory.
	DID string
	// AllowPrivate allows PDSes and directories at private addresses.
	AllowPrivate bool
	// Prepare fills in m, after the data directory is locked and before anything uses the store or the account.
	// Providers that it adds are closed even if it fails.
	Prepare func(ctx context.Context, m *Market) error
	// Apply updates the API objects before the controllers start.
	Apply func(ctx context.Context, server *rest.Config) error
}

func (o *Options) allowPrivate() bool { return o.Service == nil || o.Service.AllowPrivate }

// configureRepo sets the fields of the AtprotoRepo that follow the options. A service that only offers guests
// neither serves nor runs the account's deployments, which another installation may do.
func (o *Options) configureRepo(p *pds, spec *v1alpha1.AtprotoRepoSpec) {
	// Firehose was the default of earlier releases. It can stay for the embedded PDS, which has no strangers.
	if spec.EventSource == v1alpha1.EventSourceFirehose && (o.Service != nil || o.PDS != "") {
		spec.EventSource = v1alpha1.EventSourceAuto
	}
	if o.Service == nil {
		spec.PDS = p.URL
		return
	}
	if spec.Execution != "" && spec.Default == o.Controller {
		return // The owner may have set ObserveOnly because the password has leaked.
	}
	spec.Default, spec.Execution = o.Controller, v1alpha1.ExecutionObserveOnly
	if o.Controller {
		spec.Execution = v1alpha1.ExecutionFollow
	}
}
