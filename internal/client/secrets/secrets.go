package secrets

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/klog/v2"

	"socialweb.computer/infra-apiserver/internal/client"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// Path returns the API path of the Secrets in a reference's namespace.
func Path(ref v1alpha1.SecretReference) string {
	return "/api/v1/namespaces/" + cmp.Or(ref.Namespace, metav1.NamespaceDefault) + "/secrets"
}

// Read returns nil if the Secret does not exist.
func Read(ctx context.Context, c *client.Client, ref v1alpha1.SecretReference) (secret *corev1.Secret, _ error) {
	result := c.API.RESTClient().Get().AbsPath(Path(ref), ref.Name).Do(ctx)
	if err := result.Error(); apierrors.IsNotFound(err) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	text, _ := result.Raw() // The error is nil.
	err := json.Unmarshal(text, &secret)
	return secret, err
}

// Create never replaces a Secret.
func Create(ctx context.Context, c *client.Client, secret *corev1.Secret, dryRun bool) error {
	body, err := json.Marshal(secret)
	if err != nil {
		return err
	}
	request := c.API.RESTClient().Post().AbsPath(Path(v1alpha1.SecretReference{Namespace: secret.Namespace}))
	if dryRun {
		request.Param("dryRun", metav1.DryRunAll)
	}
	ctx = klog.NewContext(ctx, klog.Logger{}) // At high verbosity, client-go would log the data.
	err = request.Param("fieldManager", "kubectl-infra").SetHeader("Content-Type", "application/json").Body(body).Do(ctx).Error()
	if apierrors.IsAlreadyExists(err) {
		return nil
	}
	return err
}

// GrantSecretCommands returns the indented commands that allow the controller in a cluster to read a Secret.
func GrantSecretCommands(ref v1alpha1.SecretReference) string {
	return fmt.Sprintf("  kubectl -n %s create role %s --verb=get --resource=secrets --resource-name=%[2]s\n"+
		"  kubectl -n %[1]s create rolebinding %[2]s --role=%[2]s --serviceaccount=infra-system:infra-controller", ref.Namespace, ref.Name)
}
