package simulation

import (
	"fmt"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/utils/ptr"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/atproto/reserve"
	"socialweb.computer/infra-apiserver/internal/lifecycle"
	"socialweb.computer/infra-apiserver/internal/market/recovery"
	"socialweb.computer/infra-apiserver/lexicons"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// The oracle keeps its own log of the users' instructions. That log is independent of every store
// and repository. The oracle checks these invariants:
//
//	C1 A guest that may hold data is ended only on a user's instruction, or by an eviction.
//	C2 The user data of a request reaches at most one guest. A second guest is permitted only in
//	   three cases. A replace policy reacts to a failure, an operator resumes a withdrawn request,
//	   or an operator moves the request's guest to another deployment by adopting it.
//	C3 Once the controllers are idle, every running guest has a ComputeContract or is reported.
//	C4 A release is never overwritten, and the holder of an award never changes.
//	C5 The documented commands are enough for a full recovery. Afterwards, every guest is usable,
//	   and no request waits unless it is on hold. Deleting everything then leaves no guest.
//	C6 A disk is in at most one guest, and an undelete never creates a disk.
//	C7 A disk exists until the latest keptUntil time from any of its receipts, unless the disk
//	   breaks or the host deletes it. A disk with data is kept after its guest ends, unless the
//	   request has opted out.
//	C8 An eviction ends a guest only after its time, and only if a receipt has announced that time.
//	   A guest outlives its eviction only if the offer reports a problem.
//
// chain_exceptions_test.go lists the exceptions, and chain_datainvariants_test.go the invariants
// for guests with data. chain_problems_test.go has those for the list of problems.
type oracle struct {
	disks []*disk
	// requests maps each request's unique user data to the request.
	requests map[string]*userRequest
	// The revoked map tracks the users' instructions to end guests. A key selects the guests, and
	// is a deployment name, a "deployment/contract" pair or an award. The value is the sequence
	// number of the latest instruction for that key.
	revoked map[string]int
	// adoptions maps each award to the requests that have adopted the award's guest.
	adoptions map[string][]*userRequest
	// The rebound set contains the awards that were updated to show an adoption. A rollback resets
	// the set.
	rebound map[string]bool
	// The undeletes set contains the awards that request the retained disk of an earlier guest.
	undeletes map[string]bool
	sequence  int
}

// userRequest is one instruction to run a guest.
type userRequest struct {
	deployment, contract string
	sequence             int
	deadline             time.Time
	// The renews field is true if the contract has a replace policy.
	renews bool
	// guests contains the guests that have received the user data.
	guests []*disk
	// The overwritten field is true if an operator republished a declaration without this request,
	// and so removed the request from the record.
	overwritten bool
	requestFacts
}

func newOracle() oracle {
	return oracle{requests: map[string]*userRequest{}, revoked: map[string]int{}, adoptions: map[string][]*userRequest{}, rebound: map[string]bool{}, undeletes: map[string]bool{}}
}

func (o *oracle) tick() int {
	o.sequence++
	return o.sequence
}

// newRequest registers a new request, and returns the unique user data that identifies it.
func (o *oracle) newRequest(d *lifecycle.Deployment, contractName string, renews bool) string {
	r := &userRequest{deployment: d.Name, contract: contractName, sequence: o.tick(), renews: renews}
	if isJob(d.Name) {
		r.deadline = d.CreationTimestamp.Add(jobLifetime)
	}
	userData := fmt.Sprintf("#!/%s/%s/%d", d.Name, contractName, r.sequence)
	o.requests[userData] = r
	return userData
}

func (o *oracle) adopted(award string, d *lifecycle.Deployment, contractName string) {
	for i := range d.Spec.Contracts {
		if c := &d.Spec.Contracts[i]; c.Name == contractName {
			o.adoptions[award] = append(o.adoptions[award], o.requests[c.UserData])
		}
	}
}

// The oracle calls the method "resumed" after an operator has resumed a deployment. Resuming can
// overwrite the record. If that removes a request from the record, the request counts as withdrawn.
// A withdrawn request may run again if the resumed deployment still declares it.
func (c *chain) resumed(v *view, previous records) {
	for userData, r := range c.requests {
		r.overwritten = r.overwritten || c.declares(previous, userData) && !c.declares(c.alice.current(), userData)
	}
	if v == nil {
		return
	}
	for i := range v.Spec.Contracts {
		if r := c.requests[v.Spec.Contracts[i].UserData]; c.withdrawn(r) || r.revived {
			r.guests = nil
		}
	}
}

func (c *chain) withdrawn(r *userRequest) bool {
	return r.overwritten || max(c.revoked[r.deployment], c.revoked[r.deployment+"/"+r.contract]) > r.sequence || !r.deadline.IsZero() && !c.now.Before(r.deadline)
}

// purposes returns the requests that a guest belongs to. The guest may end if any of them is
// withdrawn. An adopted guest belongs to both its original request and the adopting request. Once
// the award shows the adoption, the guest belongs only to the adopting request.
func (c *chain) purposes(g *disk) []*userRequest {
	if g.userData == "" || c.rebound[g.award] || g.previous != nil {
		return c.adoptions[g.award]
	}
	return append([]*userRequest{c.requests[g.userData]}, c.adoptions[g.award]...)
}

func (c *chain) diskCreated(g *disk) {
	c.note("  %s is created at %s", g, short(g.center.pds.did))
	c.disks = append(c.disks, g)
}

func (c *chain) diskDeleted(g *disk) {
	c.note("  %s is deleted", g)
	purposes := c.purposes(g)
	unused := g.award != "" && len(purposes) == 0 || g.previous != nil && !g.used
	g.evicted = g.evictionDue()
	if g.runs() && !g.evicted && !unused && c.revoked[g.award] == 0 && !slices.ContainsFunc(purposes, c.withdrawn) && !c.mayBeDeleted(g) && !c.mayEndWithData(g) {
		c.violate("C1: %s is deleted without an instruction", g)
	}
	g.deleted = true
}

func (c *chain) delivered(g *disk, userData string) {
	g.userData = userData
	c.note("  %s receives its user data", g)
	if c.hasData(g) {
		c.dataDelivered(g)
		return
	}
	r := c.requests[userData]
	for _, earlier := range r.guests {
		earlier = c.lastOn(earlier)
		replaced := r.renews && (earlier.broken || earlier.evicted || ptr.Deref(earlier.exitCode, 0) != 0)
		moved := slices.ContainsFunc(c.adoptions[earlier.award], func(to *userRequest) bool { return to.deployment != r.deployment })
		if !replaced && !moved && !c.mayRunAgain(earlier, g) {
			c.violate("C2: %s repeats the work of %s", g, earlier)
		}
	}
	r.guests = append(r.guests, g)
}

func (c *chain) checkWrite(w reserve.Write, cid string, old *atproto.Record) {
	if w.Key.Collection == lexicons.MarketReceipt {
		c.notePromise(w.Key.RKey, w.Value)
		c.noteNotice(w.Key.RKey, w.Value)
	}
	if w.Key.Collection != lexicons.MarketAward || old == nil || w.Value == nil {
		return
	}
	if len(c.adoptions[w.Key.RKey]) > 0 && !recovery.SameSubject(recovery.SubjectIn(old), recovery.SubjectIn(&atproto.Record{CID: cid, Value: w.Value})) {
		c.rebound[w.Key.RKey] = true
	}
	if old.Value["release"] != nil || old.Value["holder"] != w.Value["holder"] {
		c.violate("C4: award %s is overwritten: %v becomes %v", w.Key.RKey, old.Value, w.Value)
	}
}

// manager searches all sites for an unfinished ComputeContract that owns the award. It
// returns nil if there is none.
func (c *chain) manager(award string) *contract {
	for _, s := range c.sites {
		if cc := recovery.Manager(s.contractList(), award); cc != nil {
			return cc
		}
	}
	return nil
}

func (c *chain) running() []*disk {
	return slices.DeleteFunc(slices.Clone(c.disks), func(g *disk) bool { return !g.runs() })
}

// receipt returns the value of the guest's receipt, or nil.
func (g *disk) receipt() map[string]any {
	return ptr.Deref(g.center.pds.current()[atproto.Key{Collection: lexicons.MarketReceipt, RKey: g.ref.Name}], atproto.Record{}).Value
}

func (c *chain) checkOwnedOrReported() {
	for _, g := range c.running() {
		reported := slices.ContainsFunc(c.sites, func(s *site) bool {
			return orphansOf(s.repo).Reason == v1alpha1.ReasonUnknownGuest && slices.ContainsFunc(s.orphans(), func(o recovery.Guest) bool { return o.Key == g.award })
		})
		if g.award != "" && c.manager(g.award) == nil && !reported && !c.onlyHostKnows(g) {
			c.violate("C3: %s is neither owned nor reported", g)
		}
	}
}

func (c *chain) checkUsable() {
	for _, g := range c.running() {
		if cc := c.manager(g.award); g.award != "" && !c.onlyHostKnows(g) && (cc == nil || cc.Status.Phase != v1alpha1.ComputeHeld) {
			c.violate("C5: %s cannot be used after the recovery: %s", g, ptr.Deref(cc, contract{}).Status.Message)
		}
	}
}

func (s *site) checkNothingWaits() {
	for _, v := range sortedValues(s.views) {
		if v.hold() != "" || s.mount.Observer && !isPrivate(v.Name) || meta.IsStatusConditionTrue(v.Status.Conditions, v1alpha1.ConditionExpiredAtFirstSight) {
			continue
		}
		for i := range v.Spec.Contracts {
			declared := &v.Spec.Contracts[i]
			if declared.State == v1alpha1.ContractRequested && !slices.ContainsFunc(v.Status.Contracts, func(c v1alpha1.ContractStatus) bool {
				return c.Name == declared.Name && (c.Phase == v1alpha1.ContractPhaseDeployed || c.Phase == v1alpha1.ContractPhaseReleased || c.Phase == v1alpha1.ContractPhaseFailed)
			}) && !s.awaitsLostReceipt(v) {
				s.violate("C5: %s of %s still waits: %+v", v.Name, s.name, v.Status.Contracts)
			}
		}
	}
}
