package backup

import (
	"context"
	"encoding/json"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/klog/v2"

	"socialweb.computer/infra-apiserver/internal/backup/repository"
	"socialweb.computer/infra-apiserver/internal/controller/framework"
	"socialweb.computer/infra-apiserver/internal/guest/project"
	"socialweb.computer/infra-apiserver/internal/market"
	"socialweb.computer/infra-apiserver/internal/market/recovery"
	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

const (
	// manifestTimeout is short, because a fenced guest waits for its final backup.
	manifestTimeout = 3 * time.Second
	// maxManifestBytes leaves room for the list of backups in the answer to a query.
	maxManifestBytes = 768 << 10
)

// SecretObjects is a source of Secrets that also knows their types and labels.
type SecretObjects interface {
	// SecretObject is like Secrets.Secret, but returns the whole object.
	SecretObject(ctx context.Context, workspace string, ref v1alpha1.SecretReference) (*corev1.Secret, error)
}

// provenance is what a recovery requires in addition to a backup's files.
type provenance struct {
	// manifest is the JSON of the guest's Infra, or "".
	manifest string
	// secret is the guest's Secret. It is nil if the contract has none, or if keepsSecret is true.
	secret *corev1.Secret
	// keepsSecret means that the guest's Secret is unknown, so the snapshot names that of the previous one.
	keepsSecret bool
}

// readProvenance has no error, because no backup fails for lack of a manifest or a Secret.
func (p *pass) readProvenance(ctx context.Context) provenance {
	found := provenance{keepsSecret: true}
	if p.Infra == nil || v1alpha1.ControllerOf(p.c) == nil {
		return found
	}
	limited, cancel := context.WithTimeout(ctx, manifestTimeout)
	defer cancel()
	infra, err := p.Infra(limited, p.c)
	if err == nil {
		found.manifest, err = manifestOf(infra, p.c)
	}
	if found.manifest == "" {
		klog.FromContext(ctx).Info("The backup gets no manifest", "err", err)
		return found
	}
	ref := compute.SecretOf(&infra.Spec, path.Base(p.c.Spec.Backup.Repository))
	if ref == nil || p.Secrets == nil {
		return provenance{manifest: found.manifest}
	}
	secret, err := p.secretObject(limited, *ref)
	if err == nil && p.guestHas(ctx, secret.Data) {
		return provenance{manifest: found.manifest, secret: secret}
	}
	return found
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
func (p *pass) guestHas(ctx context.Context, data map[string][]byte) bool {
	if len(p.snapshots) > 0 && p.snapshots[0].Secret == p.repo.SecretID(data) {
		return true
	}
	if p.task == taskRestore {
		return false // The guest receives its Secret after its claim.
	}
	has, err := p.guest.HasSecret(ctx, data)
	if err != nil {
		// The error is not logged, because a guest's output can contain its Secret.
		klog.FromContext(ctx).V(1).Info("The guest has not told which Secret it has")
	}
	return has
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
	} else if from.keepsSecret && len(p.snapshots) > 0 {
		last := &p.snapshots[0]
		s.Secret, s.SecretType, s.SecretLabels = last.Secret, last.SecretType, last.SecretLabels
	}
	return w.Commit(ctx, s)
}

// manifestOf returns the JSON of an Infra, or "" if the Infra does not declare the guest.
func manifestOf(infra *v1alpha1.Infra, c *v1alpha1.ComputeContract) (string, error) {
	contract := path.Base(c.Spec.Backup.Repository)
	i := slices.IndexFunc(infra.Spec.Contracts, func(c v1alpha1.Contract) bool { return c.Name == contract })
	if i < 0 || infra.UID != v1alpha1.ControllerOf(c).UID {
		return "", nil
	}
	infra.Spec.Contracts[i].State = v1alpha1.ContractRequested // A final backup follows the release.
	text, err := json.Marshal(compute.Manifest(infra))
	if len(text) > maxManifestBytes {
		return "", fmt.Errorf("the manifest has more than %d bytes", maxManifestBytes)
	}
	return string(text), err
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
