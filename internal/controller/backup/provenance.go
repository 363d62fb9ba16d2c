package backup

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/klog/v2"

	"socialweb.computer/infra-apiserver/internal/backup/repository"
	"socialweb.computer/infra-apiserver/internal/controller/framework"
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

// withProvenance adds the guest's architecture, award and manifest to a snapshot. No backup fails for lack of a manifest.
func (p *pass) withProvenance(ctx context.Context, s repository.Snapshot) repository.Snapshot {
	a := p.c.Status.Attempt
	s.Architecture, p.data().Architecture = p.memory.architecture, p.memory.architecture
	s.Award = market.URI(a.DID, recovery.AwardKey(recovery.KeyOf(a)))
	if p.Manifest != nil {
		var err error
		if s.Manifest, err = p.Manifest(ctx, p.c); err != nil {
			klog.FromContext(ctx).Info("The backup gets no manifest", "err", err)
		}
	}
	return s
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

// manifest implements Environment.Manifest. It reads the server's cache, which requires no PDS.
func (a *apiClient) manifest(ctx context.Context, c *v1alpha1.ComputeContract) (string, error) {
	client, err := a.repos.Socialweb(framework.WorkspaceOf(c))
	if err != nil || v1alpha1.ControllerOf(c) == nil {
		return "", err
	}
	ctx, cancel := context.WithTimeout(ctx, manifestTimeout)
	defer cancel()
	name, contract, _ := strings.Cut(c.Spec.Backup.Repository, "/")
	infra, err := client.Infras().Get(ctx, name, metav1.GetOptions{ResourceVersion: "0"})
	if err != nil {
		return "", err
	}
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
