package client

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"strings"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/klog/v2"

	"socialweb.computer/infra-apiserver/internal/market/recoverplan"
	"socialweb.computer/infra-apiserver/internal/market/recovery"
	"socialweb.computer/infra-apiserver/internal/model/view"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// needsSecret reports whether the recovery provides the Secret of an item.
func needsSecret(item *recoverplan.Item) bool {
	return (item.State == recoverplan.Adopted || item.State.NewGuest()) && item.Secret() != nil
}

// verify verifies the backup for a new guest, and reads the contract's Secret.
func (r *Rescue) verify(ctx context.Context, item *recoverplan.Item) (recovery.BackupAnswer, error) {
	q := r.request(item.Ref)
	q.From, q.Verify, q.ReadSecret = r.From, item.State.NewGuest(), needsSecret(item)
	if item.Backup == nil || !q.Verify && !q.ReadSecret {
		return recovery.BackupAnswer{}, nil
	}
	return r.Client.Recovery().RequestBackups(ctx, q)
}

// prepareSecret compares the Secret of a backup with the installation's, and remembers it if it must be created.
func (r *Rescue) prepareSecret(ctx context.Context, item *recoverplan.Item, sealed []byte) error {
	if !needsSecret(item) {
		return nil
	}
	ref := item.Secret()
	secret, err := r.openSecret(ctx, item, sealed)
	if err != nil {
		return err
	}
	existing, err := r.Client.secret(ctx, *ref)
	switch {
	case err != nil:
		return err
	case existing == nil && secret == nil:
		r.facts.LacksSecret[item.Ref] = true
		if item.State == recoverplan.Adopted {
			r.warn("the backup of %s has no Secret: the guest keeps its files, but create the Secret %s again", item.Ref, ref.Name)
		}
	case existing == nil:
		r.secrets[item.Ref] = secret
	case secret != nil && !maps.EqualFunc(existing.Data, secret.Data, bytes.Equal):
		r.warn("the Secret %s differs from the one in the backup of %s, and is kept: to use the backup's, delete it first", ref.Name, item.Ref)
	}
	return nil
}

func (r *Rescue) warn(format string, args ...any) {
	r.Warnings = append(r.Warnings, fmt.Sprintf(format, args...))
}

// openSecret returns the object for a sealed Secret, or nil if the backup has none.
func (r *Rescue) openSecret(ctx context.Context, item *recoverplan.Item, sealed []byte) (*corev1.Secret, error) {
	if sealed == nil {
		return nil, nil
	}
	known, err := r.knownPasswords(ctx)
	if err != nil {
		return nil, fmt.Errorf("reading its Secret requires the backups' password: %w", err)
	}
	stored, err := recovery.OpenSecret(sealed, append(r.passwords(), known...))
	if err != nil {
		return nil, err
	}
	isProject := view.AsDeployment(item.Manifest).IsProject()
	if stored.ArchiveOnly {
		if !isProject {
			return nil, nil
		}
		if stored.Data, err = r.CompleteProject(stored.Data); err != nil {
			return nil, err
		}
		r.warn("the backup of %s is from an earlier release, and has no registry credentials: if the project needs them, deploy it again", item.Name)
	}
	secret := (&Project{SecretRef: withNamespace(*item.Secret())}).SecretWith(stored.Data)
	if !isProject {
		delete(secret.Labels, view.LabelProject)
	}
	return secret, nil
}

// knownPasswords returns the passwords that the installation has for the location.
func (r *Rescue) knownPasswords(ctx context.Context) ([]string, error) {
	if r.Location.Name == "" {
		return r.Client.Recovery().BackupPasswords(ctx)
	}
	location, err := r.Client.secret(ctx, r.Location)
	if location == nil {
		return nil, err
	}
	return []string{strings.TrimSpace(string(location.Data["password"]))}, nil
}

func withNamespace(ref v1alpha1.SecretReference) v1alpha1.SecretReference {
	ref.Namespace = cmp.Or(ref.Namespace, metav1.NamespaceDefault)
	return ref
}

// createSecret never replaces a Secret.
func (r *Rescue) createSecret(ctx context.Context, secret *corev1.Secret) error {
	if secret == nil {
		return nil
	}
	body, err := json.Marshal(secret)
	if err != nil {
		return err
	}
	ctx = klog.NewContext(ctx, klog.Logger{}) // At high verbosity, client-go would log the data.
	err = r.Client.API.RESTClient().Post().AbsPath(secretPath(v1alpha1.SecretReference{Namespace: secret.Namespace})).
		Param("fieldManager", "kubectl-infra").SetHeader("Content-Type", "application/json").Body(body).Do(ctx).Error()
	if apierrors.IsAlreadyExists(err) {
		return nil
	}
	return err
}
