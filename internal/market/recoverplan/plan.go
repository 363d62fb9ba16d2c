package recoverplan

import (
	"cmp"
	"fmt"
	"slices"

	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/internal/market/recovery"
	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// Action is the kind of a step.
type Action string

// These are the actions of a recovery.
const (
	TakeOver Action = "TakeOver"
	// Release releases the orphan Step.Award.
	Release Action = "Release"
	// ReportLost ends the receipts Step.Receipts.
	ReportLost Action = "ReportLost"
	// CreateSecret creates the contract's Secret from its backup, unless the Secret exists.
	CreateSecret Action = "CreateSecret"
	// CreateInfra creates Step.Infra. CompleteInfra gives a public Infra the private fields of Step.Infra.
	CreateInfra   Action = "CreateInfra"
	CompleteInfra Action = "CompleteInfra"
	// Adopt binds the orphan Step.Award to the contract.
	Adopt Action = "Adopt"
	// Stage sets the contract's state, and waits until the controller has seen it.
	Stage   Action = "Stage"
	Request Action = "Request"
)

// Step is one change. Its action says which fields apply.
type Step struct {
	Action Action
	Ref
	Award    string
	Receipts []string
	Infra    *v1alpha1.Infra
}

// Plan is what a recovery does.
type Plan struct {
	// Items is ordered by name.
	Items []Item
	// Lost and Orphans list the guests that match no contract. Those in Lost are gone, and the plan releases them.
	Lost, Orphans []recovery.Rental
	// Tenants lists the receipts of the guests that the earlier machine hosted for other accounts.
	Tenants []recovery.Receipt
	// Steps must run in this order. It is empty if there is nothing to do.
	Steps []Step
}

// RunningError means that the earlier machine is not lost.
type RunningError struct{ Endpoint string }

func (e *RunningError) Error() string {
	return fmt.Sprintf("a guest of this account's earlier offer still answers at %.300q", e.Endpoint)
}

// New returns the plan for the facts. It fails if the earlier machine runs, or if a name is unknown.
func New(f *Facts, o Options) (*Plan, error) {
	p := &Plan{}
	for _, r := range f.Hosted {
		switch {
		case !f.ofEarlierOffer(r):
		case f.Answering[r.Key]:
			return nil, &RunningError{r.Endpoint}
		case r.Tenant != f.DID:
			p.Tenants = append(p.Tenants, r)
		}
	}
	var matched []recovery.Rental
	for _, r := range f.refs() {
		item := f.item(r)
		if matched = append(matched, item.rentals...); o.Selects(r) {
			item.State = f.stateOf(&item, &o)
			item.Incomplete = item.State.Recovered() && (f.LacksSecret[r] || item.HasData() && !item.BackedUp())
			p.Items = append(p.Items, item)
		}
	}
	for _, name := range o.Names {
		if !slices.ContainsFunc(p.Items, func(item Item) bool { return name == item.Name || name == item.String() }) {
			return nil, fmt.Errorf("neither the storage nor the account has anything of %q: see kubectl infra backups", name)
		}
	}
	unopened := slices.ContainsFunc(p.Items, func(item Item) bool { return item.State.lacksBackup() && item.Guest.Key == "" })
	for _, r := range f.History {
		switch {
		case len(o.Names) > 0 || !f.orphan(r) || slices.ContainsFunc(matched, func(m recovery.Rental) bool { return m.Key == r.Key }):
		case f.gone(r) && !unopened:
			p.Lost = append(p.Lost, r)
		default:
			p.Orphans = append(p.Orphans, r)
		}
	}
	p.endGuests(f, &o)
	for i := range p.Items {
		p.declare(f, &p.Items[i])
	}
	for i := range p.Items {
		p.start(f, &p.Items[i])
	}
	if len(p.Steps) > 0 || len(p.Orphans) > 0 || slices.ContainsFunc(p.Items, func(item Item) bool { return f.orphan(item.Guest) }) {
		p.Steps = slices.Insert(p.Steps, 0, Step{Action: TakeOver}) // It also resumes the heartbeats of the orphans that remain.
	}
	return p, nil
}

// refs returns the contracts that have a backup or a guest, that a manifest requests, or that an award names.
func (f *Facts) refs() (refs []Ref) {
	for _, b := range f.Backups {
		refs = append(refs, b.Ref)
		manifest := f.manifest(b.Name)
		for i := 0; manifest != nil && i < len(manifest.Spec.Contracts); i++ {
			if c := &manifest.Spec.Contracts[i]; c.State == v1alpha1.ContractRequested {
				refs = append(refs, Ref{b.Name, c.Name})
			}
		}
	}
	for i := range f.Infras {
		for _, c := range f.Infras[i].Spec.Contracts {
			if r := (Ref{f.Infras[i].Name, c.Name}); f.request(r) != nil || len(f.item(r).rentals) > 0 {
				refs = append(refs, r)
			}
		}
	}
	slices.SortFunc(refs, func(a, b Ref) int { return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Contract, b.Contract)) })
	return slices.Compact(refs)
}

// endGuests releases the orphans that are gone or replaced, and ends the receipts of the earlier offer.
func (p *Plan) endGuests(f *Facts, o *Options) {
	ended := slices.Clone(p.Lost)
	for i := range p.Items {
		item := &p.Items[i]
		if item.State.lacksBackup() {
			continue // Its orphan is the only sign that the recovery is incomplete.
		}
		for _, r := range item.rentals {
			if f.gone(r) || item.State == Replaced && r.Key == item.Guest.Key {
				ended = append(ended, r)
			}
		}
	}
	var receipts []string
	for _, r := range f.History {
		selected := slices.ContainsFunc(ended, func(e recovery.Rental) bool { return e.Key == r.Key })
		if selected && f.orphan(r) {
			p.Steps = append(p.Steps, Step{Action: Release, Award: r.Key})
		}
		if f.onEarlierMachine(r) && r.Receipt.State == market.ReceiptHeld && (selected || r.Released && len(o.Names) == 0) {
			receipts = append(receipts, r.Receipt.Key)
		}
	}
	for i := 0; o.ReportLost && i < len(p.Tenants); i++ {
		receipts = append(receipts, p.Tenants[i].Key)
	}
	if len(receipts) > 0 && f.Offer != "" { // Only a bidder writes receipts.
		p.Steps = append(p.Steps, Step{Action: ReportLost, Receipts: receipts})
	}
}

// declare brings back a contract's Secret and its Infra. A run with another storage can have adopted the guest without them.
func (p *Plan) declare(f *Facts, item *Item) {
	if item.Manifest == nil || !item.State.Recovered() || item.State == InPlace && (item.Elsewhere || !item.HasData()) {
		return
	}
	if f.SecretInBackup[item.Ref] {
		p.Steps = append(p.Steps, Step{Action: CreateSecret, Ref: item.Ref})
	}
	step := Step{Ref: Ref{Name: item.Name}}
	switch existing := f.infra(item.Name); {
	case slices.ContainsFunc(p.Steps, func(s Step) bool { return s.Infra != nil && s.Name == item.Name }):
		return
	case existing == nil:
		step.Action, step.Infra = CreateInfra, item.Manifest.DeepCopy()
		compute.StageManifest(step.Infra)
		// A record would have appeared as an Infra. The user can have withdrawn it since the last backup.
		compute.MakePrivate(&step.Infra.Spec)
	case lacksPrivateFields(existing):
		step.Action, step.Infra = CompleteInfra, completed(existing, item.Manifest)
	default:
		return
	}
	p.Steps = append(p.Steps, step)
}

// start adopts or requests a contract's guest.
func (p *Plan) start(f *Facts, item *Item) {
	declared, request := contractOf(f.infra(item.Name), item.Contract), f.request(item.Ref)
	staged := declared == nil || declared.State == v1alpha1.ContractStaged
	var actions []Action
	switch {
	case item.State == InPlace && staged && compute.Adopted(request):
		actions = []Action{Request}
	case item.State == Adopted:
		actions = []Action{Adopt, Request}
	case !item.State.NewGuest(), request != nil && !request.Spec.Release: // The request waits only for the release.
	case declared == nil:
		actions = []Action{Request}
	default:
		actions = []Action{Stage, Request}
	}
	for _, action := range actions {
		p.Steps = append(p.Steps, Step{Action: action, Ref: item.Ref, Award: item.Guest.Key})
	}
}
