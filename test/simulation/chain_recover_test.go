package simulation

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/controller/backup"
	"socialweb.computer/infra-apiserver/internal/lifecycle"
	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/internal/market/recoverplan"
	"socialweb.computer/infra-apiserver/internal/market/recovery"
	hostingv1 "socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/registry/socialweb/deployment"
)

// The tests in this file lose a machine that both rents and hosts, and run the plans of `kubectl infra recover` on a new one.

// A comeback is the moment at which the lost machine starts again.
type comeback string

const (
	never          comeback = "never"
	atInterruption comeback = "at the interruption"
	afterwards     comeback = "afterwards"
)

// A loss is one scenario.
type loss struct {
	private, atFriend bool
	replace           v1alpha1.ReplacePolicy
	comeback          comeback
	// interruptAfter is the number of steps of the first run.
	interruptAfter int
}

func TestChainRecoverIsInterruptedAtEveryStep(t *testing.T) {
	t.Parallel()
	for variant := range 8 {
		for _, when := range []comeback{never, atInterruption, afterwards} {
			l := loss{private: variant&1 > 0, atFriend: variant&2 > 0, comeback: when}
			if variant&4 > 0 {
				l.replace = v1alpha1.ReplaceOnChange
			}
			for completed := false; !completed; l.interruptAfter++ {
				if failure, history := simulate(func(c *chain) { completed = l.run(c) }); failure != "" {
					t.Fatalf("%+v: %s\n%s", l, failure, strings.Join(history, "\n"))
				}
			}
		}
	}
}

// run reports whether the first run of the command has completed.
func (l loss) run(c *chain) (completed bool) {
	c.data.private, c.data.recovers = l.private, true
	old, ownHost := c.sites[0], c.addCenterOf(c.alice, "own")
	if !l.atFriend {
		c.centers = []*center{ownHost}
	} else {
		ownHost.offer.Spec.Requesters = []string{"did:web:tenant.test"}
	}
	old.restartControllers()
	first := old.deploy(dataInfra, l.replace)
	c.settle(5 * time.Hour)
	rows := c.data.rows

	old.stop()
	ownHost.bidder.stopped, ownHost.hosting.stopped, ownHost.keeper.stopped = true, true, true
	first.dead, first.lossReported = !l.atFriend, true
	c.settle(time.Hour)
	newHost := c.addCenterOf(c.alice, "new")
	newHost.offer.Spec.Requesters = ownHost.offer.Spec.Requesters
	s := c.addSite()
	c.settle(time.Minute)
	comeBack := func(when comeback) {
		if l.comeback == when {
			first.dead = false
			old.restart()
			ownHost.restart()
		}
		c.settle(10 * time.Minute)
	}

	completed, _ = s.recover(newHost, l.interruptAfter)
	comeBack(atInterruption)
	_, err := s.recover(newHost, math.MaxInt)
	_, refused := errors.AsType[*recoverplan.RunningError](err)
	c.expect("the result of the second run", err == nil || refused && l.comeback == atInterruption, true)
	c.settle(10 * time.Minute)
	comeBack(afterwards)
	c.settle(9 * time.Hour)

	serving := slices.DeleteFunc(c.running(), func(g *disk) bool { return !g.serves() })
	c.expect("guests that serve", len(serving), 1)
	c.expect("the serving guest adds the backups", c.data.owner == serving[0] && c.now.Sub(c.data.newest.Time) < 5*time.Hour, true)
	c.expect("backed-up rows that are lost", len(missing(rows, serving[0].rows)), 0)
	c.expect("the first disk exists", !first.deleted || ownHost.offer.Status.KeptDisks != nil && len(ownHost.offer.Status.KeptDisks.Items) == 1, true)
	if l.atFriend || refused && first.serves() {
		c.expect("guests created", len(c.disks), 1)
	} else {
		c.expect("guests created", len(c.disks), 2)
	}
	if !refused {
		s.expectState(dataInfra, v1alpha1.ContractPhaseDeployed, "")
		c.expect("the offer's problem", conditionOf(newHost.offer.Status.Conditions, hostingv1.ConditionRecoveryNeeded).Reason, "")
	}
	if l.comeback != atInterruption { // Otherwise the earlier offer can have won the new request.
		plan, err := recoverplan.New(s.recoveryFacts(newHost), recoverplan.Options{})
		c.must(err)
		c.expect("the steps of a third run", fmt.Sprint(plan.Steps), "[]")
	}
	return completed
}

func (s *site) infraOf(context.Context, *contract) (*v1alpha1.Infra, error) {
	if s.readFails("the Infra") {
		return nil, errReadFailed
	}
	if v := s.views[dataInfra]; v != nil {
		return v.Infra().DeepCopy(), nil
	}
	return nil, apierrors.NewNotFound(v1alpha1.Resource("infras"), dataInfra)
}

func (s *site) orphanOf(_ context.Context, _, award string) (string, error) {
	if !s.data.recovers {
		return "", nil
	}
	guests, err := s.recoveryAccount().Guests(direct)
	for _, g := range guests {
		if strings.HasSuffix(award, "/"+g.Key) && recovery.Manager(s.contractList(), g.Key) == nil {
			return g.Key, nil
		}
	}
	return "", err
}

// recoveryFacts reads what the plugin reads. The argument is the installation's host.
func (s *site) recoveryFacts(h *center) *recoverplan.Facts {
	f := &recoverplan.Facts{DID: s.alice.did, Offer: string(h.offer.UID), Contracts: s.contractList(), Answering: map[string]bool{}}
	for _, v := range sortedValues(s.views) {
		f.Infras = append(f.Infras, *v.Infra())
	}
	var err error
	f.History, err = s.recoveryAccount().History(direct, s.hosts())
	s.must(err)
	for _, r := range f.History {
		if r.Bidder == f.DID && r.Receipt.State == market.ReceiptHeld {
			f.Hosted = append(f.Hosted, r.Receipt)
		}
	}
	for _, g := range s.running() {
		f.Answering[g.ref.Name] = !g.dead
	}
	q := recovery.BackupQuery{Name: dataInfra, Contract: "a"}
	answer, err := backup.Answer(direct, backupAPI{s}, workspace, recovery.BackupRequest{BackupQuery: q})
	s.must(err)
	f.Backups = []recoverplan.Backup{{Ref: recoverplan.Ref{Name: q.Name, Contract: q.Contract}, Time: answer.Backups[0].Time.Time, Award: answer.Award, Manifest: answer.Manifest}}
	return f
}

// recover runs at most limit steps of a new plan, and reports whether that was all. The controllers work between the steps.
func (s *site) recover(h *center, limit int) (completed bool, _ error) {
	s.must(s.mount.sync())
	plan, err := recoverplan.New(s.recoveryFacts(h), recoverplan.Options{})
	if err != nil {
		return false, err
	}
	for _, step := range plan.Steps[:min(limit, len(plan.Steps))] {
		s.note("%s: recover runs %s", s.name, step.Action)
		if err := s.runStep(h, step); err != nil {
			return false, fmt.Errorf("%s: %w", step.Action, err)
		}
		s.interleave(s.random.IntN(60), false)
	}
	return limit >= len(plan.Steps), nil
}

func (s *site) runStep(h *center, step recoverplan.Step) error {
	setState := func(state v1alpha1.ContractState) error {
		if string(s.views[step.Name].Spec.Contracts[0].State) == string(state) {
			return nil
		}
		return s.setState(step.Name, step.Contract, state)
	}
	switch step.Action {
	case recoverplan.TakeOver:
		return s.takeOver()
	case recoverplan.Release:
		return s.releaseOrphan(step.Award)
	case recoverplan.ReportLost:
		h.offer = h.offer.DeepCopy()
		metav1.SetMetaDataAnnotation(&h.offer.ObjectMeta, hostingv1.AnnotationLostGuests, strings.Join(step.Receipts, ","))
		h.bidder.enqueue(offerKey)
	case recoverplan.CreateInfra:
		step.Infra.UID, step.Infra.Generation, step.Infra.CreationTimestamp = s.uid(), 1, metav1.NewTime(s.now).Rfc3339Copy()
		step.Infra.Spec.Backups[0].Recipient = step.Infra.Spec.Contracts[0].BackupRecipient()
		return s.store(lifecycle.FromInfra(step.Infra), true)
	case recoverplan.CompleteInfra:
		v := s.views[step.Name]
		next := v.clone()
		_, spec := deployment.SpecOf(next)
		spec.Backups = step.Infra.DeepCopy().Spec.Backups
		s.putView(next, v.stamp)
	case recoverplan.Adopt:
		return s.adopt(step.Award, step.Name, step.Contract)
	case recoverplan.Stage:
		defer s.settle(time.Minute)
		return setState(v1alpha1.ContractStaged)
	case recoverplan.Request:
		return setState(v1alpha1.ContractRequested)
	case recoverplan.CreateSecret: // The simulation has no Secrets.
	}
	return nil
}
