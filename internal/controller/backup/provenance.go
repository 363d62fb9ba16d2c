package backup

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/klog/v2"

	"socialweb.computer/infra-apiserver/internal/backup/repository"
	"socialweb.computer/infra-apiserver/internal/controller/framework"
	"socialweb.computer/infra-apiserver/internal/controller/requester"
	"socialweb.computer/infra-apiserver/internal/guest/client"
	"socialweb.computer/infra-apiserver/internal/guest/project"
	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/internal/market/recovery"
	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

const (
	// provenanceTimeout is short, because the downtime of a move includes these reads.
	provenanceTimeout = 5 * time.Second
	// maxManifestBytes leaves room for the list of backups in the answer to a query.
	maxManifestBytes = 768 << 10
)

// SecretObjects is a source of Secrets that also knows their types and labels.
type SecretObjects interface {
	// SecretObject is like Secrets.Secret, but returns the whole object.
	SecretObject(ctx context.Context, workspace string, ref v1alpha1.SecretReference) (*corev1.Secret, error)
}

// provenance is what a recovery requires in addition to a backup's files. A part that the controller cannot have, or has
// failed to read, comes from the previous snapshot.
type provenance struct {
	// manifest is the JSON of the guest's Infra, or "".
	manifest string
	// secret is the guest's Secret. If it is nil, noSecret tells a guest without a Secret from one whose Secret is unknown.
	secret   *corev1.Secret
	noSecret bool
}

// readProvenance returns no error, because a backup always stores the data. If another attempt may find more, it sets p.unread.
func (p *pass) readProvenance(ctx context.Context) provenance {
	found, err := twice(func() (provenance, error) { return p.currentProvenance(ctx) })
	if found.manifest == "" {
		var unread error
		found.manifest, unread = p.repo.Manifest(ctx, p.snapshots)
		if err == nil && !errors.Is(unread, repository.ErrDamaged) {
			err = unread
		}
	}
	if p.unread = nil; err != nil {
		p.unread = fmt.Errorf("%w, although it has the data: %w", errProvenance, err)
	}
	return found
}

// currentProvenance leaves out what is absent, forbidden, withheld or too large. It returns an error for any other failure.
func (p *pass) currentProvenance(ctx context.Context) (found provenance, _ error) {
	if p.Infra == nil || v1alpha1.ControllerOf(p.c) == nil {
		return found, nil
	}
	limited, cancel := context.WithTimeout(ctx, provenanceTimeout)
	defer cancel()
	ref, contract := p.c.Spec.SecretsRef, path.Base(p.c.Spec.Backup.Repository)
	switch infra, err := p.Infra(limited, p.c); {
	case err != nil && !isLasting(err):
		return found, fmt.Errorf("read the Infra: %w", err)
	case err == nil && declares(infra, p.c):
		ref = compute.SecretOf(&infra.Spec, contract)
		found.manifest, found.noSecret = manifestOf(ctx, infra, contract), ref == nil
	}
	if ref == nil || p.Secrets == nil {
		return found, nil
	}
	secret, err := p.secretObject(limited, *ref)
	var has bool
	if err == nil {
		has, err = p.guestHas(ctx, secret.Data)
	}
	if has {
		found.secret = secret
	}
	if err != nil && !isLasting(err) {
		return found, fmt.Errorf("read the Secret %s: %w", ref.Name, err)
	}
	return found, nil
}

// isLasting reports whether a read has found that its object is absent or forbidden.
func isLasting(err error) bool {
	return apierrors.IsNotFound(err) || apierrors.IsForbidden(err) || errors.Is(err, requester.ErrNoSecret) || errors.Is(err, fs.ErrPermission)
}

// awaitProvenance returns p.unread if the backup must be repeated for it. An evacuation and an urgent release do not wait.
func (p *pass) awaitProvenance() error {
	switch {
	case p.unread == nil || p.task == taskScheduledBackup:
	case compute.Notice(p.c) != nil || compute.Discarded(p.c), p.task == taskFinish && (compute.ReleaseIsUrgent(p.c) || p.givesUp(p.unread)):
		return nil
	}
	return p.unread
}

func (p *pass) secretObject(ctx context.Context, ref v1alpha1.SecretReference) (*corev1.Secret, error) {
	if objects, ok := p.Secrets.(SecretObjects); ok {
		return objects.SecretObject(ctx, p.key.Workspace, ref)
	}
	data, err := p.Secrets.Secret(ctx, p.key.Workspace, ref)
	return &corev1.Secret{Data: data}, err
}

// guestHas reports whether the guest has a Secret. A backup must contain no other one: the data may not work with it,
// and whoever can change spec.backups could obtain a Secret that was withheld from the guest.
func (p *pass) guestHas(ctx context.Context, data map[string][]byte) (bool, error) {
	if len(p.snapshots) > 0 && p.snapshots[0].Secret == p.repo.SecretID(data) {
		return true, nil
	}
	if p.task == taskRestore {
		return false, nil // The guest receives its Secret after its claim.
	}
	has, err := p.guest.HasSecret(ctx, data)
	if err != nil && !errors.Is(err, client.ErrAgentTooOld) {
		return false, errors.New("the guest has not told which Secret it has") // The guest's output can contain its Secret.
	}
	return has, nil
}

// commit adds a snapshot with the guest's architecture, award and provenance.
func (p *pass) commit(ctx context.Context, w *repository.Writer, s repository.Snapshot, from provenance) (_ repository.Snapshot, err error) {
	a := p.c.Status.Attempt
	s.Architecture, p.data().Architecture = p.memory.architecture, p.memory.architecture
	s.Award, s.Manifest = market.URI(a.DID, recovery.AwardKey(recovery.KeyOf(a))), from.manifest
	if strings.Contains(p.c.Spec.Prepare, project.Program) { // Images come and go, which must not look like a loss of data.
		s.Size = max(s.Size-w.SizeBelow(ctx, s.Tree, project.SavedImages), min(s.Size, 1))
	}
	if from.secret != nil {
		s.SecretType, s.SecretLabels = string(from.secret.Type), from.secret.Labels
		if s.Secret, err = w.SaveSecret(ctx, from.secret.Data); err != nil {
			return s, err
		}
	} else if !from.noSecret && len(p.snapshots) > 0 {
		last := &p.snapshots[0]
		s.Secret, s.SecretType, s.SecretLabels = last.Secret, last.SecretType, last.SecretLabels
	}
	return w.Commit(ctx, s)
}

// declares reports whether an Infra owns a guest, and still has its contract.
func declares(infra *v1alpha1.Infra, c *v1alpha1.ComputeContract) bool {
	named := func(declared v1alpha1.Contract) bool { return declared.Name == path.Base(c.Spec.Backup.Repository) }
	return infra.UID == v1alpha1.ControllerOf(c).UID && slices.ContainsFunc(infra.Spec.Contracts, named)
}

// manifestOf returns the JSON of an Infra that declares a contract, or "" if it is too large.
func manifestOf(ctx context.Context, infra *v1alpha1.Infra, contract string) string {
	for i := range infra.Spec.Contracts {
		if c := &infra.Spec.Contracts[i]; c.Name == contract {
			c.State = v1alpha1.ContractRequested // A final backup follows the release.
		}
	}
	text, err := json.Marshal(compute.Manifest(infra))
	if err != nil || len(text) > maxManifestBytes {
		klog.FromContext(ctx).Info("The backup keeps the previous manifest", "bytes", len(text), "err", err)
		return ""
	}
	return string(text)
}

// checkOrphan keeps a deployment that was created again from renting a guest while the guest of the newest
// backup still runs.
func (p *pass) checkOrphan(ctx context.Context) error {
	if p.Orphan == nil || len(p.snapshots) == 0 {
		return nil
	}
	for _, c := range p.API.Sharing(p.key.Workspace, p.c.Spec.Backup.Repository) {
		if compute.AttemptOpen(c) && c.Status.Attempt.AuthorizedKey == p.snapshots[0].AuthorizedKey {
			return nil // The new guest replaces a known guest.
		}
	}
	award, err := p.Orphan(ctx, p.key.Workspace, p.snapshots[0].Award)
	if err != nil {
		return fmt.Errorf("cannot tell whether the guest of the newest backup still runs: %w", err)
	}
	if award == "" {
		return nil
	}
	return problemf(v1alpha1.ReasonUnknownGuest, "the guest of the newest backup is still rented and may have newer data; to keep it, run "+
		"`kubectl infra adopt %s --award %s`, or end it with `kubectl infra orphans --release %[2]s`", strings.Replace(p.c.Spec.Backup.Repository, "/", " ", 1), award)
}

// infra implements Environment.Infra. It reads the server's cache, which requires no PDS.
func (a *apiClient) infra(ctx context.Context, c *v1alpha1.ComputeContract) (*v1alpha1.Infra, error) {
	client, err := a.repos.Socialweb(framework.WorkspaceOf(c))
	if err != nil {
		return nil, err
	}
	return client.Infras().Get(ctx, path.Dir(c.Spec.Backup.Repository), metav1.GetOptions{ResourceVersion: "0"})
}

// orphan implements Environment.Orphan.
func (a *apiClient) orphan(ctx context.Context, workspace, award string) (string, error) {
	did, key := market.SplitURI(award)
	disk, _ := recovery.ParseKey(key.RKey)
	client, err := a.repos.Socialweb(workspace)
	if err != nil || disk == "" {
		return "", err
	}
	repos, err := client.AtprotoRepos().List(ctx, metav1.ListOptions{})
	if err != nil {
		return "", err
	}
	usable := slices.DeleteFunc(repos.Items, func(r v1alpha1.AtprotoRepo) bool { return r.Spec.CredentialsRef == nil || r.Status.DID == "" })
	if len(usable) == 0 { // The requester would rent a guest as soon as the account appears.
		return "", fmt.Errorf("create an AtprotoRepo with credentials for %.100s", did)
	}
	i := slices.IndexFunc(usable, func(r v1alpha1.AtprotoRepo) bool { return r.Status.DID == did && r.Spec.Access != v1alpha1.AccessNone })
	if i < 0 {
		return "", nil // The backups come from another account.
	}
	evidence, err := a.Evidence(ctx, workspace, usable[i].Name, recovery.Query{UID: disk})
	if err != nil {
		return "", err
	}
	if i = slices.IndexFunc(evidence.Awards, recovery.Award.Live); i < 0 {
		return "", nil
	}
	if client, err = a.contracts.Socialweb(workspace); err != nil {
		return "", err
	}
	contracts, err := client.ComputeContracts().List(ctx, metav1.ListOptions{})
	if err != nil || recovery.Manager(contracts.Items, evidence.Awards[i].Key) != nil {
		return "", err
	}
	return evidence.Awards[i].Key, nil
}
