package secrets

import (
	"bytes"
	"context"
	"encoding/json"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/rest"

	"socialweb.computer/infra-apiserver/internal/client"
)

// SaveSession writes an OAuth session to a Secret. If session is nil, SaveSession only performs a
// dry run.
func SaveSession(ctx context.Context, c *client.Client, namespace, name string, session []byte) error {
	send := func(r *rest.Request, data map[string]any) error {
		body, err := json.Marshal(map[string]any{"apiVersion": "v1", "kind": "Secret", "metadata": map[string]string{"name": name}, "data": data})
		if err != nil {
			return err
		}
		if session == nil {
			r.Param("dryRun", "All")
		}
		// Passing the body as a reader prevents client-go from logging it at high verbosity.
		return r.Param("fieldManager", "kubectl-infra").Body(bytes.NewReader(body)).Do(ctx).Error()
	}
	api, secrets := c.API.RESTClient(), "/api/v1/namespaces/"+namespace+"/secrets"
	err := send(api.Patch(types.MergePatchType).AbsPath(secrets, name), map[string]any{"oauth": session, "password": nil})
	if apierrors.IsNotFound(err) {
		err = send(api.Post().AbsPath(secrets).SetHeader("Content-Type", "application/json"), map[string]any{"oauth": session})
	}
	return err
}
