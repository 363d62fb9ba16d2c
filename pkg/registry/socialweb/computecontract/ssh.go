package computecontract

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"golang.org/x/crypto/ssh"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/apiserver/pkg/endpoints/request"
	"k8s.io/apiserver/pkg/registry/rest"
	"k8s.io/utils/clock"

	"socialweb.computer/infra-apiserver/internal/util/authorizedkey"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
	"socialweb.computer/infra-apiserver/pkg/registry/socialweb/validation"
)

const (
	// sshCertLifetime is how long a certificate is valid after it is signed. A certificate has no
	// start time. If it had one, a guest with a slow clock would reject the certificate as not yet
	// valid.
	sshCertLifetime = 10 * time.Minute
	// sshUser is the login user on every guest.
	sshUser = "root"
)

// Secrets stores random secrets that only the server knows.
type Secrets interface {
	// Secret returns the named secret, which has at least 32 bytes. It never changes, and is the
	// same on every replica.
	Secret(ctx context.Context, name string) ([]byte, error)
}

// SSHREST signs SSH keys for logging in to the guest of a ComputeContract. Each contract has its
// own certificate authority, so a certificate is valid only for that contract's guest. All
// authorities are derived from one server secret.
type SSHREST struct {
	find    Finder
	secrets Secrets
	clock   clock.PassiveClock
}

var (
	_ rest.NamedCreater             = (*SSHREST)(nil)
	_ rest.GroupVersionKindProvider = (*SSHREST)(nil)
)

// NewSSHREST creates the subresource.
func NewSSHREST(find Finder, secrets Secrets, clk clock.PassiveClock) *SSHREST {
	return &SSHREST{find, secrets, clk}
}

// New implements rest.Storage.
func (*SSHREST) New() runtime.Object { return &v1alpha1.SSHCertificateRequest{} }

// Destroy implements rest.Storage.
func (*SSHREST) Destroy() {}

// GroupVersionKind implements rest.GroupVersionKindProvider.
func (*SSHREST) GroupVersionKind(schema.GroupVersion) schema.GroupVersionKind {
	return v1alpha1.SchemeGroupVersion.WithKind("SSHCertificateRequest")
}

// Create implements rest.NamedCreater.
func (r *SSHREST) Create(ctx context.Context, name string, obj runtime.Object, validate rest.ValidateObjectFunc, _ *metav1.CreateOptions) (runtime.Object, error) {
	out := obj.DeepCopyObject().(*v1alpha1.SSHCertificateRequest)
	if validate != nil {
		if err := validate(ctx, out.DeepCopyObject()); err != nil {
			return nil, err
		}
	}
	c, err := r.find(ctx, name, out.Spec.Contract, false)
	if err != nil {
		return nil, err
	}
	authority, err := r.authority(ctx, c)
	if err != nil {
		return nil, apierrors.NewServiceUnavailable(fmt.Sprintf("failed to get the SSH certificate authority of %s: %v", name, err))
	}
	out.Name, out.Status = name, v1alpha1.SSHCertificateRequestStatus{
		Authority: line(authority.PublicKey()), User: sshUser, SSHHostKeys: slices.Clone(c.Status.SSHHostKeys),
	}
	for _, e := range c.Status.Endpoints {
		if e.Name == validation.PortSSH {
			out.Status.Endpoint = &e
		}
	}
	if out.Spec.PublicKey == "" {
		return out, nil
	}
	return out, r.sign(ctx, out, c, authority)
}

// sign issues a certificate for the public key in out, valid for the contract's current attempt.
func (r *SSHREST) sign(ctx context.Context, out *v1alpha1.SSHCertificateRequest, c *v1alpha1.ComputeContract, authority ssh.Signer) error {
	at := field.NewPath("spec", "publicKey")
	key, _, _, _, err := ssh.ParseAuthorizedKey([]byte(out.Spec.PublicKey))
	if cert, is := key.(*ssh.Certificate); err == nil && is {
		key, err = cert.Key, errors.New("it is a certificate")
	}
	if err != nil {
		return apierrors.NewInvalid(v1alpha1.Kind("SSHCertificateRequest"), c.Name, field.ErrorList{
			field.Invalid(at, "(not shown)", "not a public key: specify the contents of a .pub file, for example \"ssh-ed25519 AAAAC3…\""),
		})
	}
	if c.Status.Attempt == nil {
		return apierrors.NewConflict(v1alpha1.Resource("computecontracts"), c.Name,
			fmt.Errorf("the contract has no guest to log in to: its phase is %s", c.Status.Phase))
	}
	who := "unknown"
	if u, ok := request.UserFrom(ctx); ok {
		who = u.GetName()
	}
	now := r.clock.Now()
	// The certificate has no start time, so that a login works however far the guest's clock is behind.
	cert := &ssh.Certificate{
		Key: key, CertType: ssh.UserCert, KeyId: who, ValidPrincipals: []string{principal(c.Status.Attempt)}, Serial: serial(),
		ValidBefore: uint64(now.Add(sshCertLifetime).Unix()),
		Permissions: ssh.Permissions{Extensions: map[string]string{"permit-pty": "", "permit-port-forwarding": "", "permit-agent-forwarding": ""}},
	}
	if err := cert.SignCert(rand.Reader, authority); err != nil {
		return apierrors.NewInternalError(fmt.Errorf("signing a key for %s: %w", c.Name, err))
	}
	ends := metav1.NewTime(now.Add(sshCertLifetime)).Rfc3339Copy()
	out.Status.Certificate, out.Status.ExpirationTimestamp = line(cert), &ends
	return nil
}

// principal returns the SSH principal that an attempt's guest accepts. A principal is normally the
// record key of the attempt's rfp, but an undeleted guest still trusts the principal of an earlier
// rfp. The function therefore reads the principal from the attempt's authorizedKey. It uses the
// rfp's record key only if another controller wrote an authorizedKey without a principal.
func principal(a *v1alpha1.ContractAttempt) string {
	return cmp.Or(authorizedkey.Principal(a.AuthorizedKey), a.RFP.URI[strings.LastIndexByte(a.RFP.URI, '/')+1:])
}

func serial() uint64 {
	var b [8]byte
	_, _ = rand.Read(b[:]) // it never fails
	return binary.BigEndian.Uint64(b[:])
}

// line formats a key as a line of an authorized_keys file, without a comment.
func line(k ssh.PublicKey) string { return strings.TrimSpace(string(ssh.MarshalAuthorizedKey(k))) }
