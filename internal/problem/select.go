package problem

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/internal/util/printable"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// Find returns the subject that a user's reference names. Its field Object is empty.
func (w *Workspace) Find(r client.Reference) (Subject, error) {
	if err := w.Unread[r.Kind]; err != nil {
		return Subject{}, err
	}
	if r.Kind == client.ComputeContracts && w.Contracts[r.Name] != nil {
		return w.SubjectOfContract(r.Name), nil
	}
	for _, d := range w.Deployments {
		if d.Target != r.Target {
			continue
		}
		if r.Contract != "" && d.Declared(r.Contract) == nil && !hasHistory(d, r.Contract) {
			return Subject{}, client.NoSuchContract(d, fmt.Sprintf("%q", r.Contract))
		}
		return Subject{Kind: d.Kind.Name, Name: d.Name, Contract: r.Contract}, nil
	}
	if r.EitherKind {
		r.Kind, r.EitherKind = client.EphemeralInfras, false
		return w.Find(r)
	}
	return Subject{}, fmt.Errorf("%q was not found: to see the names of your guests, run kubectl infra list", r.Name)
}

// hasHistory reports whether the status still mentions a contract.
func hasHistory(d *client.Deployment, contract string) bool {
	return d.PhaseOf(contract) != "" || slices.ContainsFunc(d.Status.Losses, func(l v1alpha1.GuestLoss) bool { return l.Contract == contract })
}

// SubjectOfContract returns the subject under which the problems of a ComputeContract are listed.
func (w *Workspace) SubjectOfContract(name string) Subject {
	for _, d := range w.Deployments {
		for _, r := range slices.Concat(d.Status.Requests, d.Status.Replacements) {
			if r.ComputeContract == name {
				return Subject{Kind: d.Kind.Name, Name: d.Name, Contract: r.Contract}
			}
		}
	}
	return Subject{Kind: client.ComputeContracts.Name, Name: name}
}

// Concerns reports whether two subjects are the same, or whether one is the other's deployment.
func (s Subject) Concerns(other Subject) bool {
	if s.Kind != other.Kind || s.Name != other.Name {
		return false
	}
	return s.Contract == "" || other.Contract == "" || s.Contract == other.Contract
}

// transitionalStates are the states in which a requested guest may not serve, although it has no problem yet.
var transitionalStates = []v1alpha1.GuestState{v1alpha1.GuestStarting, v1alpha1.GuestRestoring, v1alpha1.GuestMoving}

// InTransition describes the guests that are starting or moving. With subjects, it describes only those guests.
func (w *Workspace) InTransition(subjects []Subject) (lines []string) {
	for _, d := range w.Deployments {
		for _, g := range d.Status.States {
			s := Subject{d.GuestName(g.Contract, d.Kind != client.Infras), d.Kind.Name, d.Name, g.Contract}
			selected := len(subjects) == 0 || slices.ContainsFunc(subjects, s.Concerns)
			if selected && slices.Contains(transitionalStates, g.State) {
				lines = append(lines, printable.Line(strings.TrimSuffix(fmt.Sprintf("%s is still %s: %s", s.Object, g.State, g.Message), ": ")))
			}
		}
	}
	return lines
}

// RefreshReports asks the subjects' guests for their reports, which the stored conditions repeat only for a guest
// with checks or backups. It returns the guests that have not answered before ctx has ended, and keeps their conditions.
func (w *Workspace) RefreshReports(ctx context.Context, contracts *client.Client, subjects []Subject, now time.Time) (silent []string) {
	var reads sync.WaitGroup
	var mu sync.Mutex // guards silent
	for name, stored := range w.Contracts {
		subject := w.SubjectOfContract(name)
		if !compute.Held(stored) || compute.Unreachable(stored) || !slices.ContainsFunc(subjects, subject.Concerns) {
			continue
		}
		cc := stored.DeepCopy()
		w.Contracts[name] = cc
		reads.Go(func() {
			switch report, err := contracts.Report(ctx, cc); {
			case err == nil:
				compute.ApplyReport(cc, report, now)
			case errors.Is(err, client.ErrGuestUnreachable):
				mu.Lock()
				defer mu.Unlock()
				silent = append(silent, path.Join(subject.Name, subject.Contract))
			}
		})
	}
	reads.Wait()
	return silent
}
