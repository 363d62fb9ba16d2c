package apiserver

import (
	"context"
	"fmt"

	"k8s.io/apimachinery/pkg/apis/meta/internalversion"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apiserver/pkg/registry/rest"
	"k8s.io/apiserver/pkg/warning"

	"socialweb.computer/infra-apiserver/pkg/apis/socialweb"
)

// warnAboutGuests adds an API warning if an update removes write access from an AtprotoRepo that
// has guests. The contracts argument is nil if another server serves ComputeContracts.
func warnAboutGuests(ctx context.Context, contracts rest.Lister, obj, old runtime.Object) {
	repo := obj.(*socialweb.AtprotoRepo)
	before, _ := old.(*socialweb.AtprotoRepo)
	var change string
	switch {
	case before == nil:
		return
	case repo.Spec.Access != socialweb.AccessReadWrite && repo.Spec.Access != before.Spec.Access:
		change = "spec.access: is " + string(repo.Spec.Access)
	case repo.Spec.CredentialsRef == nil && before.Spec.CredentialsRef != nil:
		change = "spec.credentialsRef: is empty"
	default:
		return
	}
	if mayHaveGuests(ctx, contracts, repo.Name) {
		warning.AddWarning(ctx, "", fmt.Sprintf("%s, so guests requested through AtprotoRepo %q cannot be released, "+
			"and their bidders delete them once the heartbeat expires: restore write access, and release the guests first", change, repo.Name))
	}
}

// mayHaveGuests returns false only if no unfinished ComputeContract uses the AtprotoRepo.
func mayHaveGuests(ctx context.Context, contracts rest.Lister, repo string) bool {
	if contracts == nil {
		return true
	}
	list, err := contracts.List(ctx, &internalversion.ListOptions{})
	if err != nil {
		return true
	}
	for _, c := range list.(*socialweb.ComputeContractList).Items {
		if a := c.Status.Attempt; a != nil && a.Repo == repo && !c.Status.Phase.Finished() {
			return true
		}
	}
	return false
}
