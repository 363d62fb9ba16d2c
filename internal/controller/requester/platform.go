package requester

import (
	"context"
	"errors"
	"fmt"

	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/internal/market/recovery"
	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// errWrongArchitecture means that a new guest has reported another architecture than its contract requires.
var errWrongArchitecture = errors.New("it has the wrong architecture")

// wrongPlatform returns why the contract cannot use the platform of a bid or an offered image, or "". A kept disk
// stays on its platform.
func (d *decider) wrongPlatform(architecture, isolation *string) string {
	if compute.Undeleting(d.Contract) {
		return ""
	}
	p := market.PlatformOf(architecture, isolation)
	if data := compute.Data(d.Contract).Architecture; d.Contract.Spec.Architecture == "" && compute.Contradicts(data, p.Architecture) {
		return fmt.Sprintf("its architecture is %s, and the data is from %s: to restore it there anyway, set the contract's architecture to %[1]s", p.Architecture, data)
	}
	return market.UnmetPlatform(recovery.RequestOf(d.Contract, d.a), p)
}

// checkArchitecture asks a new guest for its architecture, because its bid may not have named one.
func checkArchitecture(ctx context.Context, c *v1alpha1.ComputeContract, ask func(context.Context) (string, error)) error {
	required := compute.RequiredArchitecture(c)
	if required == "" || c.Status.Phase != v1alpha1.ComputeRequesting || compute.Adopted(c) || compute.Undeleting(c) {
		return nil
	}
	actual, err := ask(ctx)
	if compute.Contradicts(required, actual) {
		return fmt.Errorf("%w: %s instead of %s", errWrongArchitecture, actual, required)
	}
	return err
}
