package projects

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"maps"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/internal/client/guestdata"
	"socialweb.computer/infra-apiserver/internal/client/provision"
	"socialweb.computer/infra-apiserver/internal/client/secrets"
	"socialweb.computer/infra-apiserver/internal/model/compute"
	"socialweb.computer/infra-apiserver/internal/model/view"
	"socialweb.computer/infra-apiserver/internal/util/find"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// labelCredentials selects the Secrets that the server may read behind kcp.
const labelCredentials = "infra.socialweb.computer/credentials"

// Project has the objects of a Compose project. Each is nil if it does not exist.
type Project struct {
	Infra  *client.Deployment
	Secret *corev1.Secret
	// SecretRef is the name of the Secret, even if there is none.
	SecretRef v1alpha1.SecretReference
}

// NewProject returns a project without objects.
func NewProject(name, namespace string) *Project {
	return &Project{SecretRef: v1alpha1.SecretReference{Name: name + "-compose", Namespace: namespace}}
}

// Guest returns the project's only guest.
func (p *Project) Guest() client.DeclaredGuest {
	return client.DeclaredGuest{Deployment: p.Infra, Contract: client.GuestContract}
}

// ReadProject reads a project. It fails if another object has one of the names. The namespace applies
// only to a new project.
func ReadProject(ctx context.Context, c *client.Client, name, namespace string) (*Project, error) {
	p := NewProject(name, namespace)
	switch d, err := c.FailFast().Deployment(ctx, client.Target{Kind: client.Infras, Name: name}); {
	case client.IsAbsent(err):
		if err := provision.CheckNameIsFree(ctx, c.FailFast(), name); err != nil {
			return nil, err
		}
	case err != nil:
		return nil, err
	case d.Meta.DeletionTimestamp != nil:
		return nil, fmt.Errorf("%s is still being deleted: first run kubectl infra wait %s --for=delete", d.Describe(), name)
	case !d.IsProject():
		return nil, fmt.Errorf("%s exists, but is not a Compose project: choose another name, as in kubectl infra deploy %s-2", d.Describe(), name)
	default:
		bound := find.First(d.Spec.Secrets, func(s v1alpha1.ContractSecret) bool { return s.Contract == client.GuestContract }).SecretRef
		if bound.Name != p.SecretRef.Name || !d.HasData(client.GuestContract) {
			return nil, fmt.Errorf("%s lacks the data or the Secret %s that deploy gave it: undo that edit", d.Describe(), p.SecretRef.Name)
		}
		p.Infra, p.SecretRef.Namespace = d, cmp.Or(bound.Namespace, namespace)
	}
	var err error
	if p.Secret, err = secrets.Read(ctx, c, p.SecretRef); err != nil {
		return nil, err
	} else if p.Secret == nil {
		return p, nil
	}
	if p.Secret.Labels[view.LabelProject] != "true" {
		return nil, fmt.Errorf("the Secret %s/%s exists, but is not a Compose project: choose another name, as in kubectl infra deploy %s-2",
			p.SecretRef.Namespace, p.SecretRef.Name, name)
	}
	return p, nil
}

// SecretWith returns the manifest of the project's Secret.
func (p *Project) SecretWith(data map[string][]byte) *corev1.Secret {
	labels := map[string]string{view.LabelProject: "true", labelCredentials: "true"}
	return &corev1.Secret{
		TypeMeta:   metav1.TypeMeta{APIVersion: "v1", Kind: "Secret"},
		ObjectMeta: metav1.ObjectMeta{Name: p.SecretRef.Name, Namespace: p.SecretRef.Namespace, Labels: labels},
		Data:       data,
	}
}

// Has reports whether the project's Secret has the given data.
func (p *Project) Has(data map[string][]byte) bool {
	return p.Secret != nil && maps.EqualFunc(p.Secret.Data, data, bytes.Equal)
}

// WriteProjectSecret saves the Secret's data. It fails if the Secret has changed since the project was read.
func WriteProjectSecret(ctx context.Context, c *client.Client, p *Project, data map[string][]byte, serverDryRun bool) error {
	secret := p.SecretWith(data)
	request := c.API.RESTClient().Post().AbsPath(secrets.Path(p.SecretRef))
	if p.Secret != nil {
		secret.ObjectMeta = *p.Secret.ObjectMeta.DeepCopy()
		request = c.API.RESTClient().Put().AbsPath(secrets.Path(p.SecretRef), secret.Name)
		secret.Labels[labelCredentials] = "true"
	}
	body, err := json.Marshal(secret)
	if err != nil {
		return err
	}
	if serverDryRun {
		request.Param("dryRun", metav1.DryRunAll)
	}
	err = request.Param("fieldManager", "kubectl-infra").SetHeader("Content-Type", "application/json").Body(body).Do(ctx).Error()
	if apierrors.IsConflict(err) || apierrors.IsAlreadyExists(err) {
		return errDeployedMeanwhile
	}
	return err
}

// ErrMoving means that a project cannot be updated now.
var ErrMoving = errors.New("the project is moving to a new guest")

// ErrSkipped means that an unattended update has left a project alone.
var ErrSkipped = errors.New("the project is stopped, is moving or has no guest yet, so it is not updated")

var (
	errStopped           = errors.New("stopped")
	errDeployedMeanwhile = errors.New("someone else has just deployed this project: run the command again")
)

// CheckUpdate returns an error if the project cannot be updated in place now. It returns the guest that
// serves the project, or nil if the first guest has not started yet.
func CheckUpdate(ctx context.Context, c *client.Client, g client.DeclaredGuest) (*v1alpha1.ComputeContract, error) {
	guest, err := updatableGuest(ctx, c, g)
	if err != nil {
		return nil, fmt.Errorf("nothing was changed: %w", err)
	}
	return guest, nil
}

func updatableGuest(ctx context.Context, c *client.Client, g client.DeclaredGuest) (*v1alpha1.ComputeContract, error) {
	p, err := c.DeclaredPair(ctx, g)
	if err != nil {
		return nil, err
	}
	switch conditions := g.Deployment.Status.Conditions; {
	case meta.IsStatusConditionFalse(conditions, v1alpha1.ConditionSecretsAgreed):
		err = errors.New(g.Deployment.ConditionMessage(v1alpha1.ConditionSecretsAgreed))
	case p.MoveUnderWay():
		err = fmt.Errorf("%w: wait for the move, or run kubectl infra move %s --abort", ErrMoving, g.Deployment.Name)
	case p.Spec.PowerState == v1alpha1.PowerStopped:
		err = fmt.Errorf("%s is %w: run kubectl infra start %[1]s", g.Deployment.Name, errStopped)
	case p.WantsGuest() && client.EndedError(g.Deployment, g.Contract) == nil && !p.Running():
		return nil, nil
	case p.Running() && compute.Reason(p.Current, v1alpha1.ConditionSecretCurrent) == v1alpha1.ReasonNotApproved:
		err = fmt.Errorf("the guest is not approved for the Secret: review it, and run kubectl infra agree %s", g.Args())
	default:
		err = guestdata.CheckBackup(p)
	}
	return p.Current, err
}

// DeliverSecret asks the controller to read a guest's Secret at once. Without that, it does so within 30 seconds.
func DeliverSecret(ctx context.Context, c *client.Client, cc *v1alpha1.ComputeContract) {
	_ = c.Recovery().Instruct(ctx, cc.Name, v1alpha1.AnnotationReadSecret, rand.Text())
}

// SecretProblem returns the condition that says why a contract's guest lacks its Secret, or nil.
func SecretProblem(ctx context.Context, c *client.Client, d *client.Deployment, contracts *client.Client) *metav1.Condition {
	p, err := c.CachedPair(ctx, client.DeclaredGuest{Deployment: d, Contract: client.GuestContract}, contracts)
	if err != nil || p.Current == nil {
		return nil
	}
	if compute.Reason(p.Current, v1alpha1.ConditionConfigured) == v1alpha1.ReasonSecretMissing {
		return meta.FindStatusCondition(p.Current.Status.Conditions, v1alpha1.ConditionConfigured)
	}
	return compute.Condition(p.Current, v1alpha1.ConditionSecretCurrent, metav1.ConditionFalse)
}
