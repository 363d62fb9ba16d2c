package simulation

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"socialweb.computer/infra-apiserver/internal/atproto"
	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/internal/market/recovery"
	"socialweb.computer/infra-apiserver/internal/storage/repostore/mapping"
	"socialweb.computer/infra-apiserver/internal/storage/repostore/objectdb"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// This file models how the API server keeps its objects in sync with a repository. The simulation
// cannot use the real code, because that code requires etcd. The real code is in
// repostore/ingest.go, repostore/hold.go, repostore/executor.go and repomanager/executor.go.

// These are keys in the server's work queue. Any other key is the name of a deployment whose status
// must be published.
const (
	taskIngest = "/ingest"
	taskRepo   = "/repo"
)

// reasonOwnPDS is the reason of an AtprotoRepo whose PDS does not serve the account.
const reasonOwnPDS = "Unavailable"

var errRolledBack = apierrors.NewServiceUnavailable("the repository's revision went back")

// mount holds an API server's in-memory state for a repository. A restart discards this
// state.
type mount struct {
	*site
	recovery.RepoState
	index recovery.Index
	claim v1alpha1.ExecutorClaim
	// announced maps each changed record to the revision of its last event.
	announced                              map[atproto.Key]string
	gap, reachable, holdsPersisted         bool
	knownRev, rolledBackFrom, fenceAtStart string
	claimRepaired                          int64
}

func (m *mount) receiveEvent(key atproto.Key) {
	if m.announced == nil {
		m.announced = map[atproto.Key]string{}
	}
	m.announced[key], m.gap = m.alice.rev, m.gap || key.RKey == ""
	m.server.enqueue(taskIngest)
}

func (m *mount) reconcile(ctx context.Context, key string) (time.Time, error) {
	return time.Time{}, call(ctx, key, func() error {
		switch key {
		case taskIngest:
			return m.catchUp()
		case taskRepo:
			return m.reconcileRepo()
		}
		return m.publish(m.views[key])
	})
}

// sync models Hub.Sync, which brings all objects up to date with the repository.
func (m *mount) sync() error {
	if m.server.stopped {
		return errors.New("the server is not running")
	}
	for range 2 {
		if err := m.catchUp(); !errors.Is(err, errRolledBack) {
			return err
		}
	}
	return nil
}

func (m *mount) catchUp() (err error) {
	defer func() {
		m.reachable = err == nil
		m.server.enqueue(taskRepo)
	}()
	if m.alice.down {
		return errPDSDown
	}
	if known := max(m.knownRev, m.rolledBackFrom); m.alice.rev < known {
		m.noteRollback(known)
		_ = m.ingestAll() // The only possible error is errRolledBack.
		m.holdsPersisted = true
		return errRolledBack
	}
	if m.gap || m.announced[recovery.ClaimKey] != "" {
		m.refreshClaim()
	}
	if err := m.ingestAll(); err != nil {
		return err
	}
	if m.knownRev = m.alice.rev; m.knownRev < m.rolledBackFrom {
		return errRolledBack
	}
	m.rolledBackFrom, m.holdsPersisted, m.gap, m.announced = "", false, false, nil
	return nil
}

func (m *mount) noteRollback(from string) {
	if m.rolledBackFrom == "" {
		m.note("  %s sees the rollback", m.name)
		m.rolledBackFrom, m.gap = from, true
		m.server.enqueue(taskIngest)
	}
}

func (m *mount) refreshClaim() {
	if m.Epoch++; m.Epoch == 1 {
		m.fenceAtStart = m.lastDeletion
	}
	claim, err := m.recoveryAccount().Executor(direct)
	m.must(err)
	m.claim, m.Observer = claim, claim.Holder != "" && claim.Holder != string(m.repo.UID)
}

func (m *mount) ingestAll() (err error) {
	names := slices.Collect(maps.Keys(m.views))
	for key := range m.alice.current() {
		if key == recordKey(key.RKey) && m.views[key.RKey] == nil {
			names = append(names, key.RKey)
		}
	}
	slices.Sort(names)
	for _, name := range names {
		reach := m.announced[recordKey(name)]
		if m.gap {
			reach = ""
		}
		err = cmp.Or(err, m.ingest(name, reach))
	}
	return err
}

// ingest updates one object from its record. If an event triggered the call, the argument "reach"
// is the event's revision. Otherwise, that argument is empty.
func (m *mount) ingest(name, reach string) error {
	v, rec, rev := m.views[name], m.alice.current()[recordKey(name)], m.alice.rev
	stamp := ptr.Deref(v, view{}).stamp
	if stamp.CID == cidOf(rec) || v != nil && v.Spec.Record == nil { // A private object hides the record.
		return nil
	}
	if seen := max(stamp.Rev, m.lastDeletion); rev < seen {
		m.noteRollback(seen)
	}
	if m.rolledBackFrom == "" {
		m.noteIngested(name)
	}
	if v == nil {
		m.appear(name, rec)
		return nil
	}
	switch reason := m.holdReason(v, rec, reach); {
	case reason != "":
		next := v.clone()
		stamp.Held, stamp.HoldReason, stamp.CID, stamp.Rev = true, reason, cidOf(rec), max(stamp.Rev, rev)
		m.must(m.kindOf(name).SetRecordStatus(next, stamp, mapping.Pulled))
		m.putView(next, stamp)
	case rev < stamp.Rev && (stamp.Orphaned() || !hasGuests(v)):
		return errRolledBack
	case !stamp.Orphaned():
		m.pull(v, rec)
	}
	return nil
}

func hasGuests(v *view) bool { return len(v.Status.Requests)+len(v.Status.Replacements) > 0 }

func (m *mount) holdReason(v *view, rec *atproto.Record, reach string) string {
	if v.stamp.Orphaned() || !v.stamp.Held && !hasGuests(v) && !m.revives(rec) {
		return ""
	}
	if rec != nil {
		if _, _, same := m.pulled(v, rec); same {
			return ""
		}
	}
	switch {
	case m.rolledBackFrom != "":
		return mapping.ReasonRolledBack
	case v.stamp.Held && rec != nil:
		return mapping.HoldReason(v.stamp)
	case m.repo.Spec.Execution == v1alpha1.ExecutionObserveOnly:
		return mapping.ReasonObserveOnly
	case reach == m.alice.rev:
		return ""
	}
	var contracts []contract
	for _, request := range slices.Concat(v.Status.Requests, v.Status.Replacements) {
		if c := m.contracts.items[request.ComputeContract]; c != nil {
			contracts = append(contracts, *c)
		}
	}
	missing, err := m.recoveryAccount().AwardLost(direct, contracts)
	m.must(err)
	if missing || reach == "" && m.writable() && recovery.Unwitnessed(contracts, v.stamp.URI, v.Status.RequestedSince) {
		return mapping.ReasonRolledBack
	}
	return ""
}

func (m *mount) revives(rec *atproto.Record) bool {
	if m.rolledBackFrom == "" || rec == nil || m.Observer {
		return false
	}
	contracts, _ := rec.Value["contracts"].([]any)
	return slices.ContainsFunc(contracts, func(c any) bool { return c.(map[string]any)["state"] == "requested" })
}

func (m *mount) pulled(v *view, rec *atproto.Record) (next object, stamp objectdb.Stamp, sameDeclaration bool) {
	kind := m.kindOf(v.Name)
	next, stamp = v.clone(), v.stamp
	m.must(kind.Pull(next, &stamp, rec, max(stamp.Rev, m.alice.rev)))
	same, err := kind.SameDeclaration(v.obj, next)
	m.must(err)
	return next, stamp, same
}

// pull updates an object after another client has edited or deleted its record.
func (m *mount) pull(v *view, rec *atproto.Record) {
	switch rev := max(v.stamp.Rev, m.alice.rev); {
	case rec != nil:
		next, stamp, same := m.pulled(v, rec)
		if !same {
			next.SetGeneration(v.Generation + 1)
		}
		m.followStatus(next, v.stamp, &stamp, rec)
		m.putView(next, stamp)
	case len(v.Finalizers) == 0:
		m.dropView(v, rev)
	default:
		next, stamp := v.clone(), v.stamp
		m.terminate(next)
		stamp.CID, stamp.Rev, stamp.Held, stamp.HoldReason = "", rev, false, ""
		m.must(m.kindOf(v.Name).SetRecordStatus(next, stamp, mapping.Pulled))
		m.putView(next, stamp)
	}
}

func (m *mount) appear(name string, rec *atproto.Record) {
	kind := m.kindOf(name)
	obj, stamp := kind.mapper.New().(object), objectdb.Stamp{URI: market.URI(m.alice.did, recordKey(name))}
	obj.SetName(name)
	obj.SetUID(m.uid())
	obj.SetGeneration(1)
	obj.SetCreationTimestamp(mapping.CreatedAt(rec.Value, m.now))
	kind.mapper.SetBinding(obj, mapping.Binding{RepoName: repo})
	m.must(kind.Pull(obj, &stamp, rec, m.alice.rev))
	absentAt := m.lastDeletion
	if m.knownRev == "" {
		absentAt = m.fenceAtStart
	}
	kind.mapper.FirstSight(obj, mapping.Sight{Record: rec.Value, Now: m.now, First: m.now, AbsentAt: &absentAt})
	stamp.Held = m.revives(rec) && m.alice.rev < m.rolledBackFrom
	kind.ShowHold(obj, stamp)
	m.followStatus(obj, objectdb.Stamp{}, &stamp, rec)
	m.putView(obj, stamp)
}

func (m *mount) followStatus(obj object, previous objectdb.Stamp, stamp *objectdb.Stamp, rec *atproto.Record) {
	if stamp.Status == previous.Status {
		return
	}
	kind := m.kindOf(obj.GetName())
	stamp.Foreign, stamp.ForeignShown = nil, ""
	followed := kind.mapper.(mapping.StatusFollower).FollowStatus(rec.Value, obj, m.Observer, !previous.Bound() || m.knownRev == "")
	if !followed && !m.Observer || stamp.Status == "" {
		return
	}
	var err error
	stamp.Foreign, err = json.Marshal(rec.Value["status"])
	m.must(err)
	stamp.ForeignShown, err = kind.RenderedStatus(objectdb.View{Stamp: *stamp}, obj)
	m.must(err)
}

// reconcileRepo updates the AtprotoRepo's status, and repairs the executor claim after a rollback.
func (m *mount) reconcileRepo() error {
	held := m.repo.Status.Executor
	repair := held != nil && held.Holder == string(m.repo.UID) && m.writable() && (m.holdsPersisted || m.Epoch != 0 && recovery.Reverted(m.claim, *held))
	m.updateRepo(func(status *v1alpha1.AtprotoRepoStatus) {
		set := func(kind string, value bool) {
			condition := metav1.Condition{Type: kind, Status: metav1.ConditionFalse}
			if value {
				condition.Status = metav1.ConditionTrue
			} else if kind == v1alpha1.ConditionReachable {
				condition.Reason = reasonOwnPDS
			}
			meta.SetStatusCondition(&status.Conditions, condition)
		}
		status.Rev = m.knownRev
		if set(v1alpha1.ConditionReachable, m.reachable); m.Epoch == 0 || repair {
			return
		}
		set(v1alpha1.ConditionExecutor, !m.Observer)
		if status.Executor = new(m.claim); m.claim.Holder == "" {
			status.Executor = nil
		}
	})
	if !repair || m.claimRepaired == m.Epoch+1 {
		return nil
	}
	err := m.recoveryAccount().Reassert(direct, *held)
	if err == nil {
		m.claimRepaired = m.Epoch + 1
	}
	return err
}
