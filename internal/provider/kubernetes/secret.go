package kubernetes

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"slices"
	"strings"

	"golang.org/x/crypto/ssh"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/provider"
)

// Keys of a guest's Secret, which is its seed.
const (
	metaDataKey = "meta-data"
	userDataKey = "user-data" // a virtual machine's
	hostKeyKey  = "ssh_host_ed25519_key"
)

const (
	// annotationHostKey is on a guest's Secret: the public half, a line of authorized_keys.
	annotationHostKey = "hosting.socialweb.computer/ssh-host-key"
	// annotationTenants is on a Secret that guests may have: the accounts (DIDs) whose guests,
	// between commas, or AnyTenant.
	annotationTenants = "hosting.socialweb.computer/tenants"
	// annotationVersion says which version of the secret it is.
	annotationVersion = "hosting.socialweb.computer/version"
)

// secretStore is the one that there is: the Secrets of the guests' namespace.
const secretStore = "kubernetes"

// ensureSecret with a host key that stays, and what the guest is told. It is written anew where that may
// be of another version of this program.
func (o *operation) ensureSecret(ctx context.Context, is *metav1.PartialObjectMetadata, meta metav1.ObjectMeta, s *start, anew bool) error {
	data := map[string][]byte{metaDataKey: s.metaData}
	if isMachine(&meta) {
		data[userDataKey] = userData(s.guest)
	}
	if is == nil {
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
	if is.Annotations[annotationStart] == s.fingerprint && !anew {
		return nil
	}
	patch, err := json.Marshal(map[string]any{
		"metadata": map[string]any{"resourceVersion": is.ResourceVersion, "annotations": map[string]string{annotationStart: s.fingerprint}},
		"data":     data,
	})
	if err != nil {
		return err
	}
	_, err = o.objects.Resource(secrets).Namespace(is.Namespace).Patch(ctx, is.Name, types.MergePatchType, patch, metav1.PatchOptions{})
	return err
}

func newHostKey() (private []byte, public string, err error) {
	_, key, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		return nil, "", err
	}
	block, err := ssh.MarshalPrivateKey(key, "")
	if err != nil {
		return nil, "", err
	}
	half, err := ssh.NewPublicKey(key.Public())
	if err != nil {
		return nil, "", err
	}
	return pem.EncodeToMemory(block), strings.TrimSpace(string(ssh.MarshalAuthorizedKey(half))), nil
}

// checkSecrets that the plan refers to. One that isn't there and one that the tenant may not
// have are told alike. What is in them is never read here.
func (o *operation) checkSecrets(ctx context.Context) error {
	checked := map[v1alpha1.SecretReference]bool{}
	for i := range o.ledger.Plan.Guests {
		for _, wanted := range o.ledger.Plan.Guests[i].Secrets {
			if checked[wanted] {
				continue
			}
			checked[wanted] = true
			is, err := o.objects.Resource(secrets).Namespace(o.config.Namespace).Get(ctx, wanted.Name, metav1.GetOptions{})
			if err != nil && !apierrors.IsNotFound(err) {
				return fmt.Errorf("secret %q: %w", wanted.Name, err)
			}
			if err != nil || !admits(is, o.ledger.Tenant) || wanted.Version != "" && wanted.Version != is.Annotations[annotationVersion] {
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
