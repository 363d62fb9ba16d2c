package servingcert

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/dynamic"
)

// APIServices is the resource that tells kube-apiserver whom to trust.
var APIServices = schema.GroupVersionResource{Group: "apiregistration.k8s.io", Version: "v1", Resource: "apiservices"}

// automanaged marks an APIService that kube-apiserver made for CRDs.
const automanaged = "kube-aggregator.kubernetes.io/automanaged"

// errNotOurs is an APIService that points at no Service: CRDs serve it.
var errNotOurs = errors.New("the APIService belongs to CustomResourceDefinitions and is not modified")

// registration are the APIServices, one for each group, whose caBundle follows the Secret.
// Its zero value is none: clients learn whom to trust by other ways.
type registration struct {
	client dynamic.ResourceInterface
	names  []string
}

// registered is what an APIService says of trust.
type registered struct {
	name   string
	bundle []byte
	rv     string
}

// get reads the APIServices that there are.
func (r registration) get(ctx context.Context) ([]registered, error) {
	var out []registered
	for _, name := range r.names {
		one, err := r.one(ctx, name)
		if err != nil {
			return nil, err
		}
		if one != nil {
			out = append(out, *one)
		}
	}
	return out, nil
}

// one APIService; nil where there is none.
func (r registration) one(ctx context.Context, name string) (*registered, error) {
	obj, err := r.client.Get(ctx, name, metav1.GetOptions{})
	switch {
	case apierrors.IsNotFound(err):
		return nil, nil
	case err != nil:
		return nil, fmt.Errorf("APIService %s: %w", name, err)
	}
	if service, ok, _ := unstructured.NestedMap(obj.Object, "spec", "service"); !ok || len(service) == 0 || obj.GetLabels()[automanaged] != "" {
		return nil, fmt.Errorf("APIService %s: %w", name, errNotOurs)
	}
	encoded, _, err := unstructured.NestedString(obj.Object, "spec", "caBundle")
	if err != nil {
		return nil, fmt.Errorf("APIService %s: %w", name, err)
	}
	bundle, err := base64.StdEncoding.DecodeString(encoded)
	if err != nil {
		return nil, fmt.Errorf("APIService %s: caBundle: %w", name, err)
	}
	return &registered{name: name, bundle: bundle, rv: obj.GetResourceVersion()}, nil
}

// put makes bundle that of all APIServices, and tells which it had to change. It loses to
// whoever changed one of them since now was read.
func (r registration) put(ctx context.Context, now []registered, bundle []byte) (changed []string, err error) {
	for _, one := range now {
		if bytes.Equal(one.bundle, bundle) {
			continue
		}
		patch, err := json.Marshal(map[string]any{
			"metadata": map[string]any{"resourceVersion": one.rv},
			"spec":     map[string]any{"caBundle": bundle},
		})
		if err != nil {
			return changed, fmt.Errorf("APIService %s: %w", one.name, err)
		}
		if _, err := r.client.Patch(ctx, one.name, types.MergePatchType, patch, metav1.PatchOptions{FieldManager: fieldManager}); err != nil {
			return changed, fmt.Errorf("APIService %s: caBundle: %w", one.name, err)
		}
		changed = append(changed, one.name)
	}
	return changed, nil
}
