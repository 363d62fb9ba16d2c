package guestwarning

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/apis/meta/internalversion"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/apiserver/pkg/registry/rest"
	"k8s.io/apiserver/pkg/warning"
	"k8s.io/utils/ptr"

	"socialweb.computer/infra-apiserver/internal/kcp/workspaces"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// Mistakes warns about a write to a deployment that is valid, but can cost data, access or money in a
// way that the user may not expect. The argument old is nil for a create request.
func (w Warner) Mistakes(ctx context.Context, obj, old runtime.Object) {
	if old == nil {
		old = &socialweb.Infra{}
	}
	now, was := deploymentOf(obj), deploymentOf(old)
	for _, text := range slices.Concat(
		w.routedIdentities(ctx, now, was), omittedAccess(now, was), leftBehind(now, was), changedStorage(now, was), renamedContracts(now, was), w.ignoredOwners(ctx, now, was),
	) {
		warning.AddWarning(ctx, "", text)
	}
}

// publishes reports whether the deployment has a public route for a host.
func (d *deployment) publishes(host string) bool {
	return slices.ContainsFunc(d.spec.Routes, func(r socialweb.Route) bool { return r.Host == host && r.Access == socialweb.RoutePublic })
}

// routedIdentities warns if a guest starts to serve the name at which an account's handle or did:web is resolved.
func (w Warner) routedIdentities(ctx context.Context, now, was *deployment) (warnings []string) {
	added := slices.DeleteFunc(slices.Clone(now.spec.Routes), func(r socialweb.Route) bool { return r.Access != socialweb.RoutePublic || was.publishes(r.Host) })
	if len(added) == 0 {
		return nil
	}
	list, err := w.Resources["atprotorepos"].(rest.Lister).List(ctx, &internalversion.ListOptions{ResourceVersion: "0"})
	if err != nil {
		return nil
	}
	for _, repo := range list.(*socialweb.AtprotoRepoList).Items {
		for _, r := range added {
			if strings.EqualFold(repo.Status.Handle, r.Host) || repo.Status.DID == "did:web:"+r.Host {
				warnings = append(warnings, fmt.Sprintf("spec.routes: %s identifies the account of AtprotoRepo %q, "+
					"so the guest or its host could claim that identity: choose another name", r.Host, repo.Name))
			}
		}
	}
	return warnings
}

// omittedAccess warns about a public route that looks private in the manifest of a client-side apply.
func omittedAccess(now, was *deployment) (warnings []string) {
	var manifest struct {
		Spec struct{ Routes []v1alpha1.Route }
	}
	applied := now.Annotations[corev1.LastAppliedConfigAnnotation]
	if len(now.spec.Routes) == 0 || json.Unmarshal([]byte(applied), &manifest) != nil {
		return nil
	}
	for _, r := range manifest.Spec.Routes {
		changed := !was.publishes(r.Host) || applied != was.Annotations[corev1.LastAppliedConfigAnnotation]
		if changed && r.Access == "" && now.publishes(r.Host) {
			warnings = append(warnings, fmt.Sprintf("spec.routes: your manifest omits the access of %s, so the route stays public when you apply it: "+
				"add access: Public or access: Private", r.Host))
		}
	}
	return warnings
}

// changedStorage warns if a contract that has backups gets another Secret for them.
func changedStorage(now, was *deployment) (warnings []string) {
	for i, b := range now.spec.Backups {
		changed := slices.ContainsFunc(was.spec.Backups, func(old socialweb.ContractBackup) bool {
			return old.Contract == b.Contract && !equality.Semantic.DeepEqual(old.SecretRef, b.SecretRef)
		})
		for _, data := range was.status.Data {
			if changed && data.Contract == b.Contract && len(data.Backups) > 0 {
				warnings = append(warnings, fmt.Sprintf("spec.backups[%d].secretRef: the existing backups of contract %q are not moved or re-encrypted: "+
					"for another location, copy the repository; for another password, run `restic key add`", i, b.Contract))
			}
		}
	}
	return warnings
}

// renamedContracts warns if a contract with backups disappears while a new one declares the same directories.
func renamedContracts(now, was *deployment) (warnings []string) {
	for _, data := range was.status.Data {
		old := was.declared(data.Contract)
		if old == nil || old.Data == nil || len(data.Backups) == 0 || now.declared(old.Name) != nil {
			continue
		}
		for _, c := range now.spec.Contracts {
			if was.declared(c.Name) != nil || c.Data == nil || c.Data.From != "" || !sets.New(c.Data.Paths...).HasAny(old.Data.Paths...) {
				continue
			}
			warnings = append(warnings, fmt.Sprintf("spec.contracts: backups belong to a contract's name, so %q starts without the data of %q: %s",
				c.Name, old.Name, was.howToKeep(data, c.Name)))
		}
	}
	return warnings
}

// howToKeep returns the commands that give the data of a removed contract to another one. Only the disk is certain
// to have the last writes, because the final backup does not exist yet.
func (d *deployment) howToKeep(data socialweb.ContractDataStatus, to string) string {
	for _, g := range d.status.Guests {
		if g.Contract == data.Contract && g.Award != "" && ptr.Deref(g.KeepSeconds, 0) > 0 {
			return fmt.Sprintf("to keep it, run: kubectl infra undelete %s %s --award %s --replace && kubectl infra backup %[1]s %[2]s --claim", d.Name, to, g.Award)
		}
	}
	return fmt.Sprintf("to restore its backup from %s, run: kubectl infra restore %s %s --from %s@%.8s",
		data.Backups[0].Time.UTC().Format(time.RFC3339), d.Name, to, v1alpha1.BackupRepository(d.Name, data.Contract), data.Backups[0].ID)
}

// declared returns the named contract, or nil.
func (d *deployment) declared(name string) *socialweb.Contract {
	if i := slices.IndexFunc(d.spec.Contracts, func(c socialweb.Contract) bool { return c.Name == name }); i >= 0 {
		return &d.spec.Contracts[i]
	}
	return nil
}

// ignoredOwners warns about new owner references that nothing acts on. The server itself deletes the
// objects of a collection.
func (w Warner) ignoredOwners(ctx context.Context, now, was *deployment) (warnings []string) {
	if workspace, _ := workspaces.From(ctx); w.HostCluster && workspace == workspaces.Default {
		return nil
	}
	for _, owner := range now.OwnerReferences {
		known := slices.ContainsFunc(was.OwnerReferences, func(old metav1.OwnerReference) bool { return old.UID == owner.UID })
		if !known && owner.Kind != now.kind+"Collection" {
			warnings = append(warnings, fmt.Sprintf("metadata.ownerReferences: no garbage collector sees this %s, "+
				"so deleting its owner %.100q does not end its guests: delete both objects", now.kind, owner.Name))
		}
	}
	return warnings
}
