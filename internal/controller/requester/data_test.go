package requester

import (
	"errors"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/atproto/pdsnet"
	"socialweb.computer/infra-apiserver/internal/guest/client"
	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

func (s *scenario) addData(role v1alpha1.DataRole, generation int64) {
	s.Contract.Spec.Data, s.Contract.Spec.DataRole = &v1alpha1.ContractData{Paths: []string{"/srv"}}, role
	s.Contract.Status.Data = &v1alpha1.GuestDataStatus{Generation: generation}
}

func (s *scenario) passStorageCheck() {
	s.Contract.Status.Conditions = append(s.Contract.Status.Conditions, metav1.Condition{Type: v1alpha1.ConditionRestored, Status: metav1.ConditionFalse, Reason: v1alpha1.ReasonRestoring})
}

func TestNoGuestIsRequestedBeforeTheStorageIsChecked(t *testing.T) {
	s := newScenario(t, &v1alpha1.ComputeContractSpec{}, ann)
	s.addData(v1alpha1.DataActive, 0)
	if s.decide(); s.Contract.Status.Attempt != nil {
		t.Fatalf("attempt = %+v, want none before the check", s.Contract.Status.Attempt)
	}
	s.passStorageCheck()
	if s.decide(); s.Contract.Status.Attempt == nil {
		t.Fatalf("status = %+v, want an attempt after the check", s.Contract.Status)
	}
}

func TestUserDataWaitsForTheClaim(t *testing.T) {
	for _, c := range []struct {
		role       v1alpha1.DataRole
		generation int64
		adopted    string
		want       bool
	}{
		{v1alpha1.DataActive, 0, "", false}, {v1alpha1.DataStandby, 0, "", false}, {v1alpha1.DataFenced, 2, "", false},
		{v1alpha1.DataActive, 2, "", true}, {v1alpha1.DataActive, 0, "original", true},
	} {
		s := awarded(t)
		s.addData(c.role, c.generation)
		s.receipt(market.ReceiptHeld)
		s.decide()
		s.Contract.Status.AuthorityID, s.Now = c.adopted, start.Add(48*time.Hour)
		if got := s.decide().SyncGuest; got != c.want || s.Contract.Status.Attempt.ClosedAt != nil {
			t.Errorf("%+v: SyncGuest = %t and attempt = %+v, want %t and an open attempt", c, got, s.Contract.Status.Attempt, c.want)
		}
	}
}

// The user releases a guest with data. The attempt must stay open until one of the listed changes.
func TestReleaseWaitsForTheFinalBackup(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*scenario)
		closes bool
	}{
		"the backup finishes": {func(s *scenario) { s.Contract.Status.Data.Finished = true }, true},
		"the user skips the backup": {func(s *scenario) {
			metav1.SetMetaDataAnnotation(&s.Contract.ObjectMeta, v1alpha1.AnnotationSkipFinalBackup, "true")
		}, true},
		"the guest ends":              {func(s *scenario) { s.receipt(market.ReceiptFailed) }, true},
		"the contract loses its data": {func(s *scenario) { s.Contract.Spec.Data = nil }, true},
		"no backup begins":            {func(s *scenario) { s.Now = s.Now.Add(compute.FinalBackupTimeout) }, true},
		"no backup begins, and the host keeps no disk": {func(s *scenario) {
			s.Now, s.Receipt.Value.KeepSeconds, s.Contract.Status.KeepSeconds = s.Now.Add(time.Hour), nil, nil
		}, false},
		"the requester sleeps":  {func(s *scenario) { s.Now = s.Now.Add(time.Hour); s.AwakeSince = s.Now }, false},
		"the backup takes long": {func(s *scenario) { s.Now, s.Contract.Status.Data.FenceID = s.Now.Add(time.Hour), "fence" }, false},
	} {
		s := held(t)
		s.addData(v1alpha1.DataActive, 1)
		s.Receipt.Value.KeepSeconds = new(int64(3600))
		s.decide()
		s.Contract.Spec.Release = true
		if next := s.decide(); s.Contract.Status.Attempt.ClosedAt != nil || next.RequeueAt.IsZero() {
			t.Fatalf("decision = %+v, want an open attempt and a requeue", next)
		}
		c.change(s)
		if s.decide(); (s.Contract.Status.Attempt.ClosedAt != nil) != c.closes {
			t.Errorf("%s: attempt = %+v, want closed = %t", name, s.Contract.Status.Attempt, c.closes)
		}
	}
}

func TestUnusedGuestIsReleasedAtOnce(t *testing.T) {
	s := awarded(t)
	s.addData(v1alpha1.DataStandby, 0)
	s.receipt(market.ReceiptHeld)
	s.decide()
	s.Contract.Spec.Release = true
	if s.decide(); s.Contract.Status.Attempt.ClosedAt == nil {
		t.Errorf("status = %+v, want a closed attempt", s.Contract.Status)
	}
}

func TestDataGoesOnlyToNamedBidders(t *testing.T) {
	s := newScenario(t, &v1alpha1.ComputeContractSpec{}, Anybody)
	s.addData(v1alpha1.DataActive, 0)
	s.passStorageCheck()
	s.decide()
	if got := condition(s.Contract.Status.Conditions, v1alpha1.ConditionBidderFound); s.Contract.Status.Attempt != nil || got.Reason != v1alpha1.ReasonNobodyAsked {
		t.Errorf("status = %+v, want no attempt and the reason NobodyAsked", s.Contract.Status)
	}
}

// The login to an adopted guest gets no answer, and then has another result. The guest must count as
// unreachable only while it gives no answer.
func TestAdoptedGuestWithoutAnswerIsUnreachable(t *testing.T) {
	refused := errors.Join(client.ErrUnreachable, pdsnet.ErrAddressRefused)
	for _, next := range []error{nil, client.ErrLogin, client.ErrHostKey, refused} {
		s := awarded(t)
		s.receipt(market.ReceiptHeld)
		s.Contract.Status.AuthorityID, s.LoginErr = "original", client.ErrUnreachable
		s.decide()
		s.expectReason(v1alpha1.ConditionGuestReachable, v1alpha1.ReasonGuestUnreachable)
		s.LoginErr = next
		s.decide()
		if c := condition(s.Contract.Status.Conditions, v1alpha1.ConditionGuestReachable); c != nil || (s.Contract.Status.Receipt != nil) != (next == nil) {
			t.Errorf("after %v: status = %+v, want no GuestReachable, and a receipt only after a login", next, s.Contract.Status)
		}
	}
}

// The host and its PDS have failed. The release of the failover changes the contract's generation.
func TestReleaseOfAFailoverStaysUrgent(t *testing.T) {
	s := withData(t)
	s.Receipt, s.ReceiptRead, s.Reachable = nil, false, new(false)
	s.decide()
	meta.SetStatusCondition(&s.Contract.Status.Conditions, metav1.Condition{Type: v1alpha1.ConditionFailureConfirmed, Status: metav1.ConditionTrue})
	s.releaseGuest()
	s.Contract.Generation++
	s.decide()
	s.decide()
	if !compute.ReleaseIsUrgent(s.Contract) {
		t.Errorf("conditions = %+v, want a confirmed failure", s.Contract.Status.Conditions)
	}
}
