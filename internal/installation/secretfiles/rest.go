package secretfiles

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/apis/meta/internalversion"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apiserver/pkg/endpoints/request"
	"k8s.io/apiserver/pkg/registry/rest"
	"k8s.io/apiserver/pkg/storage"
	"k8s.io/apiserver/pkg/storage/names"
)

var resource = corev1.Resource("secrets")

// secrets implements every verb except watch and deletecollection. The server has no admission plugins.
type secrets struct {
	*Store
	rest.TableConvertor
}

func (secrets) New() runtime.Object     { return &corev1.Secret{} }
func (secrets) NewList() runtime.Object { return &corev1.SecretList{} }
func (secrets) Destroy()                {}
func (secrets) NamespaceScoped() bool   { return true }
func (secrets) GetSingularName() string { return "secret" }

func (s secrets) Get(ctx context.Context, name string, _ *metav1.GetOptions) (runtime.Object, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.read(request.NamespaceValue(ctx), name)
}

func (s secrets) List(ctx context.Context, o *internalversion.ListOptions) (runtime.Object, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	entries, err := os.ReadDir(s.Dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	list := &corev1.SecretList{}
	for _, entry := range entries {
		switch secret, err := s.read(request.NamespaceValue(ctx), entry.Name()); {
		case entry.Type().IsRegular() || apierrors.IsNotFound(err):
		case err != nil:
			return nil, err
		case o.LabelSelector != nil && !o.LabelSelector.Matches(labels.Set(secret.Labels)):
		case o.FieldSelector != nil && !o.FieldSelector.Matches(fields.Set{"metadata.name": secret.Name, "metadata.namespace": secret.Namespace}):
		default:
			list.Items = append(list.Items, *secret)
		}
	}
	return list, nil
}

func (s secrets) Create(ctx context.Context, obj runtime.Object, _ rest.ValidateObjectFunc, o *metav1.CreateOptions) (runtime.Object, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.create(ctx, obj.(*corev1.Secret), o.DryRun)
}

func (s secrets) create(ctx context.Context, secret *corev1.Secret, dryRun []string) (runtime.Object, error) {
	if secret.Name == "" && secret.GenerateName != "" {
		secret.Name = names.SimpleNameGenerator.GenerateName(secret.GenerateName)
	}
	switch other, err := s.read("", secret.Name); {
	case err == nil && other.Namespace == secret.Namespace:
		return nil, apierrors.NewAlreadyExists(resource, secret.Name)
	case err == nil:
		return nil, apierrors.NewConflict(resource, secret.Name,
			fmt.Errorf("this server allows a name in only one namespace, and %q has it: choose another name", other.Namespace))
	case !apierrors.IsNotFound(err):
		return nil, err
	}
	rest.FillObjectMetaSystemFields(secret)
	return s.save(ctx, secret, &corev1.Secret{}, dryRun)
}

func (s secrets) Update(ctx context.Context, name string, info rest.UpdatedObjectInfo, _ rest.ValidateObjectFunc, _ rest.ValidateObjectUpdateFunc,
	mayCreate bool, o *metav1.UpdateOptions,
) (_ runtime.Object, created bool, _ error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	old, err := s.read(request.NamespaceValue(ctx), name)
	if created = mayCreate && apierrors.IsNotFound(err); created {
		old = &corev1.Secret{}
	} else if err != nil {
		return nil, false, err
	}
	obj, err := info.UpdatedObject(ctx, old.DeepCopy())
	if err != nil {
		return nil, false, err
	}
	switch secret := obj.(*corev1.Secret); {
	case created:
		obj, err = s.create(ctx, secret, o.DryRun)
	case secret.ResourceVersion != "" && secret.ResourceVersion != old.ResourceVersion:
		err = apierrors.NewConflict(resource, name, errors.New("the object has been modified; apply your changes to the latest version"))
	default:
		secret.UID, secret.CreationTimestamp, secret.ResourceVersion = old.UID, old.CreationTimestamp, old.ResourceVersion
		obj, err = s.save(ctx, secret, old, o.DryRun)
	}
	return obj, created, err
}

func (s secrets) save(ctx context.Context, secret, old *corev1.Secret, dryRun []string) (runtime.Object, error) {
	complete(secret)
	secret.TypeMeta = metav1.TypeMeta{}
	if errs := validate(secret, old); len(errs) > 0 {
		return nil, apierrors.NewInvalid(kind.GroupKind(), secret.Name, errs)
	}
	if len(dryRun) > 0 || equality.Semantic.DeepEqual(secret, old) {
		return secret, nil
	}
	if err := s.write(ctx, secret, old.Data); err != nil {
		return nil, err
	}
	return s.read("", secret.Name)
}

func (s secrets) Delete(ctx context.Context, name string, _ rest.ValidateObjectFunc, o *metav1.DeleteOptions) (runtime.Object, bool, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	secret, err := s.read(request.NamespaceValue(ctx), name)
	if err != nil {
		return nil, false, err
	}
	if err := (*storage.Preconditions)(o.Preconditions).Check(name, secret); err != nil {
		return nil, false, apierrors.NewConflict(resource, name, err)
	}
	if len(o.DryRun) == 0 {
		err = s.remove(ctx, secret)
	}
	return &metav1.Status{Status: metav1.StatusSuccess, Details: &metav1.StatusDetails{Name: name, Kind: resource.Resource, UID: secret.UID}}, true, err
}
