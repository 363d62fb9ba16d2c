package kubernetes

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"golang.org/x/crypto/ssh"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"socialweb.computer/infra-apiserver/internal/util/authorizedkey"
	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/provider"
)

// These are the keys of a guest's Secret, which contains the guest's cloud-init seed.
const (
	metaDataKey = "meta-data"
	userDataKey = "user-data" // only for virtual machines
	hostKeyKey  = "ssh_host_ed25519_key"
)

const (
	// annotationHostKey is set on a guest's Secret. It contains the public host key in
	// authorized_keys format.
	annotationHostKey = "hosting.socialweb.computer/ssh-host-key"
	// annotationTenants marks a Secret that guests may mount. Its value is AnyTenant, or a
	// comma-separated list of the accounts (DIDs) whose guests may mount the Secret.
	annotationTenants = "hosting.socialweb.computer/tenants"
	// annotationVersion contains the version of a Secret that guests may mount.
	annotationVersion = "hosting.socialweb.computer/version"
)

// secretStore is the name of the only secret store, which consists of the Secrets in the guests'
// namespace.
const secretStore = "kubernetes"

// ensureSecret creates or updates the Secret that contains a guest's cloud-init seed. The host key
// never changes. An existing seed is normally kept if its fingerprint is up to date. If the
// argument rewrite is true, the seed is written anyway. This replaces a seed that another version
// of this software may have generated.
func (o *operation) ensureSecret(ctx context.Context, existing *metav1.PartialObjectMetadata, meta metav1.ObjectMeta, s *start, rewrite bool) error {
	data := map[string][]byte{metaDataKey: s.metaData}
	if isMachine(&meta) {
		data[userDataKey] = userData(s.guest)
	}
	if existing == nil {
		private, public, err := newHostKey()
		if err != nil {
			return err
		}
		meta = *meta.DeepCopy()
		meta.Annotations[annotationHostKey], meta.Annotations[annotationStart] = public, s.fingerprint
		data[hostKeyKey] = private
		_, err = o.cluster.CoreV1().Secrets(meta.Namespace).Create(ctx, &corev1.Secret{ObjectMeta: meta, Data: data}, metav1.CreateOptions{})
		return err
	}
	if existing.Annotations[annotationStart] == s.fingerprint && !rewrite {
		return nil
	}
	patch, err := json.Marshal(map[string]any{
		"metadata": map[string]any{"resourceVersion": existing.ResourceVersion, "annotations": map[string]string{annotationStart: s.fingerprint}},
		"data":     data,
	})
	if err != nil {
		return err
	}
	_, err = o.objects.Resource(secrets).Namespace(existing.Namespace).Patch(ctx, existing.Name, types.MergePatchType, patch, metav1.PatchOptions{})
	return err
}

func newHostKey() (private []byte, public string, err error) {
	private, publicKey, err := authorizedkey.Generate()
	if err != nil {
		return nil, "", err
	}
	return private, strings.TrimSpace(string(ssh.MarshalAuthorizedKey(publicKey))), nil
}

// checkSecrets verifies that the tenant may use the Secrets that the plan refers to. A missing
// Secret and a forbidden Secret cause the same error. The data of the Secrets is never read.
func (o *operation) checkSecrets(ctx context.Context) error {
	checked := map[v1alpha1.SecretReference]bool{}
	for i := range o.ledger.Plan.Guests {
		for _, wanted := range o.ledger.Plan.Guests[i].Secrets {
			if checked[wanted] {
				continue
			}
			checked[wanted] = true
			existing, err := o.objects.Resource(secrets).Namespace(o.config.Namespace).Get(ctx, wanted.Name, metav1.GetOptions{})
			if err != nil && !apierrors.IsNotFound(err) {
				return fmt.Errorf("secret %q: %w", wanted.Name, err)
			}
			if err != nil || !admits(existing, o.ledger.Tenant) || wanted.Version != "" && wanted.Version != existing.Annotations[annotationVersion] {
				return provider.Refuse(provider.CodeSecretUnknown, fmt.Errorf("secret %q, version %q: found no Secret with "+
					"annotation %s for %s",
					wanted.Name, wanted.Version, annotationTenants, o.ledger.Tenant))
			}
		}
	}
	return nil
}

func admits(secret *metav1.PartialObjectMetadata, tenant string) bool {
	return slices.ContainsFunc(strings.Split(secret.Annotations[annotationTenants], ","), func(t string) bool {
		t = strings.TrimSpace(t)
		return t == tenant || t == AnyTenant
	})
}
