package rescue

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/utils/ptr"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/market/recoverplan"
	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/internal/model/guestsize"
	"socialweb.computer/infra-apiserver/internal/model/view"
	"socialweb.computer/infra-apiserver/internal/util/printable"
	hostingv1 "socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// Offer is the installation's offer for its own account.
type Offer struct {
	*hostingv1.ComputeOffer
	// Used is what its guests count toward its capacity.
	Used hostingv1.OfferedCapacity
}

func (p *Plan) obstructf(format string, args ...any) {
	if obstacle := fmt.Sprintf(format, args...); !slices.Contains(p.Obstacles, obstacle) {
		p.Obstacles = append(p.Obstacles, obstacle)
	}
}

// checkSecrets finds the Secrets that the user cannot create, or that the controller could not deliver.
func (p *Plan) checkSecrets(ctx context.Context) error {
	for i := range p.Items {
		item := &p.Items[i]
		if !item.State.Recovered() || item.Secret() == nil {
			continue
		}
		ref := recoverplan.WithNamespace(*item.Secret())
		ref.Namespace, ref.Name = printable.Quote(ref.Namespace), printable.Quote(ref.Name)
		if p.facts.SecretInBackup[item.Ref] {
			switch err := p.rescue.Installation.CreateSecret(ctx, p.stored[item.Ref].secret, true); {
			case client.IsOutage(err):
				return err
			case apierrors.IsNotFound(err):
				p.obstructf("the namespace %s of a Secret does not exist; to create it, run:\n  kubectl create namespace %[1]s", ref.Namespace)
			case err != nil:
				p.obstructf("the Secret %s of %s cannot be created: %s", ref.Name, Name(item), printable.Line(err.Error()))
			}
		}
		if report := p.report(item.Ref); report != nil && report.SecretForbidden && item.State != recoverplan.InPlace {
			p.obstructf("the controller may not read the Secret %s; to allow that, run these commands with its service account:\n%s",
				ref.Name, client.GrantSecretCommands(ref))
		}
	}
	return nil
}

// checkOffer compares the guests of the lost machine with what this machine offers.
func (p *Plan) checkOffer(offer *Offer) {
	if offer == nil {
		return
	}
	var fitting, excess []string
	all, admitted, guests := offer.Used, offer.Used, 0
	for i := range p.Items {
		item := &p.Items[i]
		if !item.State.NewGuest() || item.Guest.Bidder != p.facts.DID || slices.ContainsFunc(item.Declared.BidderDIDs, func(did string) bool { return did != p.facts.DID }) {
			continue
		}
		guests++
		p.checkArchitecture(item, offer)
		size := guestsize.Effective(offer.Spec.Provider, guestsize.Size(ptr.Deref(item.Declared.Resources, v1alpha1.ComputeResources{})))
		if largest := offer.Spec.LargestGuest; largest != nil {
			limit := &hostingv1.OfferedCapacity{CPU: largest.CPU, Memory: largest.Memory, Storage: largest.Storage}
			if exceeded := exceededLimits("largestGuest", limit, withGuest(hostingv1.OfferedCapacity{}, size)); exceeded != nil {
				excess = append(excess, exceeded...)
				continue
			}
		}
		if all = withGuest(all, size); exceededLimits("capacity", offer.Spec.Capacity, withGuest(admitted, size)) == nil {
			admitted, fitting = withGuest(admitted, size), append(fitting, Name(item))
		}
	}
	if excess = append(excess, exceededLimits("capacity", offer.Spec.Capacity, all)...); len(fitting) == guests || p.rescue.IgnoreCapacity {
		return
	}
	advice := fmt.Sprintf("  To offer more, edit the section offer of standalone.yaml and restart the service. In a cluster, run: kubectl edit computeoffer %s\n"+
		"  If other hosts will take some of the guests, add --ignore-capacity.", offer.Name)
	if len(fitting) > 0 {
		advice += "\n  To recover only the guests that fit, run: kubectl infra recover " + strings.Join(fitting, " ") + p.rescue.flags()
	}
	p.obstructf("this machine has no room for all guests of the earlier one: %s\n%s", strings.Join(excess, "; "), advice)
}

// flags returns the flags without which another run would read a different storage, or adopt a stolen key.
func (r *Rescue) flags() (flags string) {
	if r.Location.Name != "" {
		flags = " --secret " + path.Join(r.Location.Namespace, r.Location.Name)
	}
	if r.NewKey {
		flags += " --new-key"
	}
	return flags
}

func withGuest(used hostingv1.OfferedCapacity, size guestsize.Size) hostingv1.OfferedCapacity {
	sum := size.Plus(guestsize.Size{CPU: used.CPU, Memory: used.Memory, Storage: used.Storage})
	return hostingv1.OfferedCapacity{CPU: sum.CPU, Memory: sum.Memory, Storage: sum.Storage, Guests: new(ptr.Deref(used.Guests, 0) + 1)}
}

// exceededLimits describes each limit in a field of the offer that is too low.
func exceededLimits(field string, limit *hostingv1.OfferedCapacity, needed hostingv1.OfferedCapacity) (exceeded []string) {
	if limit == nil {
		return nil
	}
	for _, r := range []struct {
		name          string
		limit, needed *resource.Quantity
	}{{"cpu", limit.CPU, needed.CPU}, {"memory", limit.Memory, needed.Memory}, {"storage", limit.Storage, needed.Storage}} {
		if r.limit != nil && r.needed != nil && r.needed.Cmp(*r.limit) > 0 {
			exceeded = append(exceeded, fmt.Sprintf("%s.%s is %s, and must be %s", field, r.name, r.limit, r.needed))
		}
	}
	if guests := ptr.Deref(needed.Guests, 0); limit.Guests != nil && guests > *limit.Guests {
		exceeded = append(exceeded, fmt.Sprintf("%s.guests is %d, and must be %d", field, *limit.Guests, guests))
	}
	return exceeded
}

// checkArchitecture warns if this machine has another processor than the one that wrote a backup.
func (p *Plan) checkArchitecture(item *recoverplan.Item, offer *Offer) {
	report, platforms := p.report(item.Ref), offer.Status.Platforms
	if report == nil || len(platforms) == 0 || slices.ContainsFunc(platforms, func(offered hostingv1.ImagePlatform) bool {
		return !compute.Contradicts(offered.Architecture, report.Architecture)
	}) {
		return
	}
	here := platforms[0].Architecture
	if item.Declared.Architecture != here {
		commands := fmt.Sprintf(`kubectl patch infra %s -p '{"spec":{"contracts":[{"name":%q,"architecture":%q}]}}'`, item.Name, item.Contract, here)
		if item.Declared.Replace != v1alpha1.ReplaceOnChange { // Only that policy applies an edit to a request that waits.
			commands += fmt.Sprintf(" && kubectl infra stage %s && kubectl infra request %[1]s", Name(item))
		}
		p.warnf("the backup of %s is from %s, and this machine is %s, so its guest waits for another host. If its data is portable, run this once the guest waits: %s",
			Name(item), report.Architecture, here, commands)
	}
	if view.AsDeployment(item.Manifest).IsProject() {
		p.warnf("images that %s has built on %s do not run on %s; to build them again, run kubectl infra deploy in the project's directory", Name(item), report.Architecture, here)
	}
}
