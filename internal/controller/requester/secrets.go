package requester

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation"
	typedcorev1 "k8s.io/client-go/kubernetes/typed/core/v1"

	"socialweb.computer/infra-apiserver/internal/controller/framework"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// Secrets is a source of Secrets for guests.
type Secrets interface {
	// Secret returns the data of a Secret for a contract in the workspace. Errors never contain that data.
	Secret(ctx context.Context, workspace string, ref v1alpha1.SecretReference) (map[string][]byte, error)
}

// ErrNoSecret means that a Secret is missing or unreadable. It is reported in the contract's conditions.
var ErrNoSecret = errors.New("cannot read the Secret")

// ClusterSecrets is a source of Secrets. For the default workspace, it reads them from the host
// cluster. For any other workspace, it reads them from that workspace.
type ClusterSecrets struct {
	// Cluster is the client for the host cluster.
	Cluster typedcorev1.SecretsGetter
	// Namespace is the default for references without a namespace.
	Namespace string
	// Workspaces reads the Secrets of other workspaces. If it is nil, their guests get no Secrets.
	Workspaces interface {
		Secret(ctx context.Context, workspace, namespace, name string) (*corev1.Secret, error)
	}
}

// Secret implements Secrets.
func (s ClusterSecrets) Secret(ctx context.Context, workspace string, ref v1alpha1.SecretReference) (map[string][]byte, error) {
	secret, err := s.SecretObject(ctx, workspace, ref)
	if err != nil {
		return nil, err
	}
	return secret.Data, nil
}

// SecretObject implements backup.SecretObjects.
func (s ClusterSecrets) SecretObject(ctx context.Context, workspace string, ref v1alpha1.SecretReference) (*corev1.Secret, error) {
	if workspace != framework.DefaultWorkspace {
		if s.Workspaces == nil {
			return nil, fmt.Errorf("%w: %s: this installation does not read Secrets from workspaces", ErrNoSecret, ref.Name)
		}
		return s.Workspaces.Secret(ctx, workspace, ref.Namespace, ref.Name)
	}
	namespace := ref.Namespace
	if namespace == "" {
		namespace = s.Namespace
	}
	found, err := s.Cluster.Secrets(namespace).Get(ctx, ref.Name, metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		return nil, fmt.Errorf("%w: there is no Secret %s/%s", ErrNoSecret, namespace, ref.Name)
	}
	if err != nil {
		return nil, fmt.Errorf("secret %s/%s: %w", namespace, ref.Name, err)
	}
	return found, nil
}

// DirectorySecrets reads Secrets from the files <dir>/<name>/<key>, for a server without a cluster.
type DirectorySecrets string

// Secret implements Secrets.
func (d DirectorySecrets) Secret(_ context.Context, _ string, ref v1alpha1.SecretReference) (map[string][]byte, error) {
	return d.Read(ref.Name, func(string) bool { return false })
}

// temporaryFile matches the names that editors and the server give to temporary files. Most start with a dot.
var temporaryFile = regexp.MustCompile(`^\.|~$|^#.*#$`)

// Read reads the files of a Secret. It skips those that look temporary, unless isKey returns true or the name is .env.
func (d DirectorySecrets) Read(name string, isKey func(string) bool) (map[string][]byte, error) {
	dir := filepath.Join(string(d), name)
	if len(validation.IsDNS1123Subdomain(name)) > 0 {
		return nil, fmt.Errorf("%w: %q is not a valid name", ErrNoSecret, name)
	}
	files, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("%w: there is no directory %s; create it with one file for each key, or with kubectl create secret", ErrNoSecret, dir)
	}
	if err != nil {
		return nil, err
	}
	data := map[string][]byte{}
	for _, f := range files {
		if temporaryFile.MatchString(f.Name()) && f.Name() != ".env" && !isKey(f.Name()) {
			continue
		}
		if data[f.Name()], err = os.ReadFile(filepath.Join(dir, f.Name())); err != nil {
			return nil, err
		}
	}
	return data, nil
}

// noSecrets is used by an installation that has no source of Secrets.
type noSecrets struct{}

// Secret implements Secrets.
func (noSecrets) Secret(_ context.Context, _ string, ref v1alpha1.SecretReference) (map[string][]byte, error) {
	return nil, fmt.Errorf("%w: %s: this installation has no source of Secrets", ErrNoSecret, ref.Name)
}

// secretOf reads the contract's Secret, if it has one. Errors wrap ErrNoSecret.
func secretOf(ctx context.Context, from Secrets, workspace string, c *v1alpha1.ComputeContract) (map[string][]byte, error) {
	if c.Spec.SecretsRef == nil {
		return nil, nil
	}
	data, err := from.Secret(ctx, workspace, *c.Spec.SecretsRef)
	if err != nil && !errors.Is(err, ErrNoSecret) {
		err = fmt.Errorf("%w: %w", ErrNoSecret, err)
	}
	return data, err
}
