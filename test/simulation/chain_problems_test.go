package simulation

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"socialweb.computer/infra-apiserver/internal/lifecycle"
	"socialweb.computer/infra-apiserver/internal/model/compute"
	modelview "socialweb.computer/infra-apiserver/internal/model/view"
	"socialweb.computer/infra-apiserver/internal/problem"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// Once the controllers are idle, the list of problems agrees with what has really happened:
//
//	P1 A requested guest that does not serve has a problem, and so does an account with an orphan.
//	P2 A guest whose acknowledged rows its successor lacks has a problem for seven days. The Infra's
//	   status is the only memory of that, so this ends if the Infra is deleted or its store is replaced.
//	P3 An installation whose guests serve as requested, and which has lost nothing, has no problem.
//
// chain_health_test.go has the invariants about checks, keys and connections.

// lossFacts holds what the oracle knows for P2.
type lossFacts struct {
	// rowsLost is true once a successor has taken over without some of this guest's rows.
	rowsLost bool
	// lossForgotten is true if a store was replaced after it had recorded the loss.
	lossForgotten bool
	// These fields describe the last status write for the guest's data.
	managedBy types.UID
	managedIn int
	managedAt time.Time
}

func (s *site) problems() []problem.Problem { return problem.List(s.workspace(), s.clock.Now()) }

func (s *site) workspace() *problem.Workspace {
	w := &problem.Workspace{Contracts: s.contracts.items, Repos: []v1alpha1.AtprotoRepo{*s.repo}}
	for _, v := range sortedValues(s.views) {
		if v.Kind == lifecycle.KindInfra {
			w.Deployments = append(w.Deployments, modelview.AsDeployment(v.Infra()))
		} else {
			w.Deployments = append(w.Deployments, modelview.AsDeployment(v.EphemeralInfra()))
		}
	}
	return w
}

func (c *chain) checkProblems() {
	for _, s := range c.sites {
		if !s.mount.Observer {
			s.checkSiteProblems()
		}
	}
}

func (s *site) checkSiteProblems() {
	problems := s.problems()
	s.checkVerdictsAgainstProblems(problems)
	about := func(name, contract string) []problem.Problem {
		return slices.DeleteFunc(slices.Clone(problems), func(p problem.Problem) bool { return p.Name != name || cmp.Or(p.Contract, contract) != contract })
	}
	if orphansOf(s.repo).Status == "True" && len(about(repo, "")) == 0 {
		s.violate("P1: %s has an orphan, but no problem", s.name)
	}
	for _, v := range sortedValues(s.views) {
		for _, declared := range v.Spec.Contracts {
			if isJob(v.Name) || declared.State != v1alpha1.ContractRequested || declared.PowerState == v1alpha1.PowerStopped {
				continue
			}
			g, own := s.servingGuest(v, declared.Name), about(v.Name, declared.Name)
			if g == nil && len(own) == 0 {
				s.violate("P1: no guest serves %s/%s of %s, which has no problem: %+v", v.Name, declared.Name, s.name, v.Status.States)
			}
			if g != nil && slices.ContainsFunc(own, func(p problem.Problem) bool { return p.Reason == problem.ReasonNoGuest }) {
				s.violate("P3: %s serves, but has the problems %+v", g, own)
			}
		}
	}
	for _, g := range s.disks {
		if g.rowsLost && s.remembers(g) && len(about(dataInfra, "a")) == 0 {
			s.violate("P2: rows of %s are lost, but %s has no problem", g, s.name)
		}
	}
}

// servingGuest returns the guest that serves a contract, or nil.
func (s *site) servingGuest(v *view, name string) *disk {
	for _, cc := range (controllerCache{s}).ContractsOf(v.UID) {
		if g := s.guestOf(cc); g != nil && cc.Labels[v1alpha1.LabelContract] == name && compute.HasGuest(cc) {
			if g.serves() {
				return g
			}
		}
	}
	return nil
}

// forgetLosses ends P2 for the losses in a store that is about to be replaced.
func (s *site) forgetLosses() {
	if v := s.views[dataInfra]; v != nil {
		for _, g := range s.disks {
			g.lossForgotten = g.lossForgotten || slices.ContainsFunc(v.Status.Losses, func(l v1alpha1.GuestLoss) bool { return l.Award == g.award })
		}
	}
}

// remembers reports whether P2 applies to a guest at this site.
func (s *site) remembers(g *disk) bool {
	v := s.views[dataInfra]
	sameObject := v != nil && v.UID == g.managedBy && s.incarnation == g.managedIn
	return sameObject && !g.lossForgotten && !g.unseen && s.now.Sub(g.managedAt) < 6*day
}

func TestGuestThatEndedWithoutAReceiptHasAProblem(t *testing.T) {
	t.Parallel()
	checkSeed(t, 78)
}

// Without a fault, P3 holds after every call of a controller, so no notification can be sent.
func TestChainWithoutFaultsNeverHasAProblem(t *testing.T) {
	t.Parallel()
	for seed := *chainFirst; seed < *chainFirst+max(2, *chainSeeds/8); seed++ {
		dataScenario(t, func(c *chain, s *site) {
			c.random = rand.New(rand.NewPCG(seed, 4))
			watch := func(err error) {
				c.must(err)
				for range 400 {
					c.interleave(1, false)
					s.expectNoProblem()
				}
				c.settle(5 * time.Hour)
				s.expectNoProblem()
			}
			name := []string{dataInfra, "web"}[seed%2]
			watch(s.apply(name, v1alpha1.ReplaceOnChange, "a"))
			watch(s.setPower(name, v1alpha1.PowerStopped, ""))
			watch(s.setPower(name, v1alpha1.PowerRunning, ""))
			if name == dataInfra {
				watch(s.resize("large"))
			}
			watch(s.setState(name, "a", v1alpha1.ContractStaged))
			watch(s.setState(name, "a", v1alpha1.ContractRequested))
			watch(s.setPower(name, v1alpha1.PowerStopped, ""))
			watch(s.remove(name))
		})
	}
}

func (s *site) expectNoProblem() {
	if problems := s.problems(); len(problems) > 0 {
		s.violate("P3: %s has the problems %+v", s.name, problems)
	}
}
