package diagnosis

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"path"
	"slices"
	"sync"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/client/guestaccess"
	"socialweb.computer/infra-apiserver/internal/client/remote"
	guestclient "socialweb.computer/infra-apiserver/internal/guest/client"
	"socialweb.computer/infra-apiserver/internal/market/recovery"
	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/internal/model/view"
	"socialweb.computer/infra-apiserver/internal/problem"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// ReadWorkspace reads a workspace. The deployments come from the server's cache, so that an outage of a PDS
// hides nothing. The other kinds do not, because the cache can lack a failure that a command has just reported.
// The second client is for the cluster that serves ComputeContracts.
func ReadWorkspace(ctx context.Context, c, contracts *client.Client) *problem.Workspace {
	w := problem.NewWorkspace()
	outages := map[*client.Client]error{}
	for _, k := range slices.Concat([]*client.Kind{client.AtprotoRepos}, problem.RentingKinds, problem.HostingKinds) {
		source := c
		if k == client.ComputeContracts {
			source = contracts
		}
		var err error
		switch {
		case k.IsDeployment():
			err = source.FailFast().Each(ctx, k, metav1.ListOptions{ResourceVersion: "0"}, w.Add)
		case outages[source] != nil:
			err = outages[source] // Another request to the same store would wait for another timeout.
		default:
			err = source.FailFast().Each(ctx, k, metav1.ListOptions{}, w.Add)
			if client.IsOutage(err) {
				outages[source] = err
			}
		}
		w.AddError(k, err)
	}
	if w.UsesRecoveryKey() {
		w.Key = ReadKeyState(ctx, contracts)
	}
	return w
}

// ReadNamed completes a workspace for a user whose role names single deployments. It does nothing for any other user.
func ReadNamed(ctx context.Context, c *client.Client, w *problem.Workspace, refs []client.Reference) error {
	if !slices.ContainsFunc(refs, func(r client.Reference) bool { return r.Kind.IsDeployment() && apierrors.IsForbidden(w.Unread[r.Kind]) }) {
		return nil
	}
	w.Partial = true
	maps.DeleteFunc(w.Unread, func(_ *view.Kind, err error) bool { return apierrors.IsForbidden(err) })
	for _, r := range refs {
		var d *client.Deployment
		err := c.ReadOrUseCache(io.Discard, func(c *client.Client) (err error) {
			d, err = c.FindDeclared(ctx, r)
			return err
		})
		if err != nil {
			return err
		}
		if !slices.ContainsFunc(w.Deployments, func(known *client.Deployment) bool { return known.Target == d.Target }) {
			w.Add(d.Object)
		}
	}
	return nil
}

// ReadKeyState asks whether the recovery key has been exported. The state is unknown to a user who may not export the key.
func ReadKeyState(ctx context.Context, contracts *client.Client) problem.KeyState {
	response, err := contracts.FailFast().Recovery().Keys(ctx, recovery.KeyRequest{Check: true})
	return problem.KeyStateOf(response.NeverExported, err)
}

// FindSubject returns the subject that a user's reference names. Its field Object is empty.
func FindSubject(w *problem.Workspace, r client.Reference) (problem.Subject, error) {
	if err := w.Unread[r.Kind]; err != nil {
		return problem.Subject{}, err
	}
	if r.Kind == client.ComputeContracts && w.Contracts[r.Name] != nil {
		return w.SubjectOfContract(r.Name), nil
	}
	subject := problem.Subject{Kind: r.Kind.Name, Name: r.Name, Contract: r.Contract}
	for _, d := range w.Deployments {
		if d.Target != r.Target {
			continue
		}
		if r.Contract != "" && d.Declared(r.Contract) == nil && !hasHistory(d, r.Contract) && !hasDeletedLoss(w, subject) {
			return problem.Subject{}, client.NoSuchContract(d, fmt.Sprintf("%q", r.Contract))
		}
		return subject, nil
	}
	if hasDeletedLoss(w, subject) {
		return subject, nil
	}
	if r.EitherKind {
		r.Kind, r.EitherKind = client.EphemeralInfras, false
		return FindSubject(w, r)
	}
	return problem.Subject{}, fmt.Errorf("%q was not found: to see the names of your guests, run kubectl infra list", r.Name)
}

func hasDeletedLoss(w *problem.Workspace, s problem.Subject) bool {
	for i := range w.Repos {
		for _, loss := range recovery.DeletedLosses(&w.Repos[i]) {
			if s.Concerns(problem.Subject{Kind: client.Infras.Name, Name: loss.Name, Contract: loss.Contract}) {
				return true
			}
		}
	}
	return false
}

// hasHistory reports whether the status still mentions a contract.
func hasHistory(d *client.Deployment, contract string) bool {
	return d.PhaseOf(contract) != "" || slices.ContainsFunc(d.Status.Losses, func(l v1alpha1.GuestLoss) bool { return l.Contract == contract })
}

// RefreshReports asks the subjects' guests for their reports, which the stored conditions repeat only for a guest
// with checks or backups. It returns a warning for each guest that has not answered before ctx has ended, and keeps its conditions.
func RefreshReports(ctx context.Context, c *client.Client, w *problem.Workspace, subjects []problem.Subject, now time.Time) (warnings []string) {
	var reads sync.WaitGroup
	var mu sync.Mutex // guards warnings
	for name, stored := range w.Contracts {
		subject := w.SubjectOfContract(name)
		if !compute.Held(stored) || compute.Unreachable(stored) || !slices.ContainsFunc(subjects, subject.Concerns) || w.PausedHere(subject) {
			continue
		}
		cc := stored.DeepCopy()
		w.Contracts[name] = cc
		reads.Go(func() {
			switch report, err := guestaccess.Report(ctx, c, cc); {
			case err == nil:
				compute.ApplyReport(cc, report, now)
			case errors.Is(err, client.ErrGuestUnreachable):
				mu.Lock()
				defer mu.Unlock()
				warnings = append(warnings, explainSilence(path.Join(subject.Name, subject.Contract), cc.Status.Endpoint, err))
			}
		})
	}
	reads.Wait()
	return warnings
}

func explainSilence(name, endpoint string, err error) string {
	if failure, ok := errors.AsType[*remote.Error](err); ok {
		return fmt.Sprintf("%s has not been asked, because %v", name, failure)
	}
	if _, ok := errors.AsType[*guestclient.ConnectError](err); ok {
		return fmt.Sprintf("the port of %s at %s cannot be reached. Check the firewalls on the way. If the guest runs on your server, use --server ssh://USER@HOST.", name, endpoint)
	}
	return name + " does not answer although its port is open, so it may have run out of memory, or its host out of disk space. If that lasts and the host has space, restart it."
}

// Dismiss ends a problem that is Dismissible. It updates both the server and the workspace.
func Dismiss(ctx context.Context, c, contracts *client.Client, w *problem.Workspace, p *problem.Problem) error {
	if cc := p.MissingPorts(); cc != nil {
		metav1.SetMetaDataAnnotation(&cc.ObjectMeta, v1alpha1.AnnotationDismissedLosses, compute.PortsDismissal(cc))
		return contracts.Recovery().Instruct(ctx, cc.Name, v1alpha1.AnnotationDismissedLosses, compute.PortsDismissal(cc))
	}
	for i := range w.Repos {
		if key := recovery.LossAnnotation(p.LostAward); w.Repos[i].Annotations[key] != "" {
			delete(w.Repos[i].Annotations, key)
			patch := fmt.Appendf(nil, `{"metadata":{"annotations":{%q:null}}}`, key)
			_, err := c.API.AtprotoRepos().Patch(ctx, w.Repos[i].Name, types.MergePatchType, patch, metav1.PatchOptions{FieldManager: "kubectl-infra"})
			return err
		}
	}
	i := slices.IndexFunc(w.Deployments, func(d *client.Deployment) bool { return d.Kind.Name == p.Kind && d.Name == p.Name })
	d := w.Deployments[i]
	patch, err := json.Marshal(map[string]any{"metadata": map[string]any{
		"uid": d.Meta.UID, "annotations": map[string]string{v1alpha1.AnnotationDismissedLosses: p.Dismissal(d)},
	}})
	if err != nil {
		return err
	}
	updated, err := c.Patch(ctx, d.Target, patch, metav1.PatchOptions{FieldManager: "kubectl-infra"})
	if err == nil {
		w.Deployments[i] = view.AsDeployment(updated)
	}
	return err
}
