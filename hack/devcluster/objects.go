package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"time"

	authenticationv1 "k8s.io/api/authentication/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"

	"socialweb.computer/infra-apiserver/internal/testutil/testchild"
	"socialweb.computer/infra-apiserver/internal/testutil/testplane"
	"socialweb.computer/infra-apiserver/internal/util/atomicfile"
	"socialweb.computer/infra-apiserver/internal/util/manifest"
)

var applyOptions = metav1.ApplyOptions{FieldManager: "devcluster", Force: true}

// tokenLifetime outlasts any run. Each start issues new tokens.
const tokenLifetime = 365 * 24 * time.Hour

// readManifests returns the objects in YAML files of the checkout.
func readManifests(dir string, names ...string) (objects []*unstructured.Unstructured, _ error) {
	for _, name := range names {
		file := filepath.Join(dir, name)
		read, err := manifest.Read(os.DirFS(filepath.Dir(file)), filepath.Base(file))
		if err != nil {
			return nil, err
		}
		objects = append(objects, read...)
	}
	return objects, nil
}

// applyManifests applies the objects in YAML files of the checkout.
func applyManifests(ctx context.Context, admin *rest.Config, dir string, names ...string) error {
	objects, err := readManifests(dir, names...)
	if err != nil {
		return err
	}
	return apply(ctx, admin, objects...)
}

// apply applies objects in order. It retries each one, because a new control plane creates its namespaces a little later.
func apply(ctx context.Context, admin *rest.Config, objects ...*unstructured.Unstructured) error {
	all, err := dynamic.NewForConfig(admin)
	if err != nil {
		return err
	}
	for _, o := range objects {
		resource, _ := meta.UnsafeGuessKindToResource(o.GroupVersionKind())
		err := testchild.Eventually(ctx, func(ctx context.Context) error {
			_, err := all.Resource(resource).Namespace(o.GetNamespace()).Apply(ctx, o.GetName(), o, applyOptions)
			if apierrors.IsInvalid(err) {
				return testchild.Fatal(err)
			}
			return err
		})
		if err != nil {
			return fmt.Errorf("%s %s: %w", o.GetKind(), o.GetName(), err)
		}
	}
	return nil
}

// writeAccountKubeconfig writes the kubeconfig of a ServiceAccount under the account's name.
func (o *options) writeAccountKubeconfig(ctx context.Context, admin *rest.Config, namespace, account string) error {
	core, err := kubernetes.NewForConfig(admin)
	if err != nil {
		return err
	}
	request := &authenticationv1.TokenRequest{Spec: authenticationv1.TokenRequestSpec{ExpirationSeconds: new(int64(tokenLifetime.Seconds()))}}
	answer, err := core.CoreV1().ServiceAccounts(namespace).CreateToken(ctx, account, request, metav1.CreateOptions{})
	if err != nil {
		return fmt.Errorf("token of %s: %w", account, err)
	}
	c := rest.AnonymousClientConfig(admin)
	c.BearerTokenFile = o.kubeconfig(account) + ".token"
	if err := atomicfile.WritePrivate(c.BearerTokenFile, []byte(answer.Status.Token)); err != nil {
		return err
	}
	return testplane.WriteKubeconfig(o.kubeconfig(account), c)
}
