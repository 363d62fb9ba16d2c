package controller

import (
	"errors"
	"strings"
	"testing"

	"k8s.io/client-go/kubernetes/fake"

	"socialweb.computer/infra-apiserver/internal/controller/backup"
	"socialweb.computer/infra-apiserver/internal/controller/manager"
	"socialweb.computer/infra-apiserver/internal/controller/requester"
	"socialweb.computer/infra-apiserver/internal/kcp/export"
	"socialweb.computer/infra-apiserver/internal/testutil/testkcp"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

// A guest in a kcp workspace must receive only the Secrets that the workspace shares with the
// installation. A request for any other Secret must fail with an explanation. A Secret that holds
// an account's password must never reach a guest. Otherwise, any user who can edit deployments
// could read the password.
func TestSecretsOfWorkspaces(t *testing.T) {
	k := testkcp.Start(t, 1)
	k.Shard(0).Bind("shop", true)
	k.Shard(0).PutSecret("shop", "default", "tls", true, map[string]string{"key": "k"})
	k.Shard(0).PutSecret("shop", "default", "hidden", false, map[string]string{"key": "k"})
	k.Shard(0).PutSecret("shop", "default", "account", true, map[string]string{"identifier": "did:web:alice.test", "password": "p", "pds": "?"})
	client, err := export.New(k.Config, testkcp.Export)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.CloseIdle)
	secrets := NewOptions().secrets(&manager.Config{KCP: client}, fake.NewClientset())
	object, err := secrets.(backup.SecretObjects).SecretObject(t.Context(), "shop", v1alpha1.SecretReference{Name: "tls"})
	if err != nil || len(object.Labels) == 0 {
		t.Errorf("SecretObject() = %v, %v, want a Secret with its labels", object, err)
	}
	for name, want := range map[string]string{"tls": "", "hidden": "labels", "none": "no Secret default/none", "account": "account password"} {
		data, err := secrets.Secret(t.Context(), "shop", v1alpha1.SecretReference{Name: name})
		switch {
		case want == "":
			if err != nil || string(data["key"]) != "k" {
				t.Errorf("%s: got %q, %v, want the Secret's data", name, data, err)
			}
		case data != nil || !errors.Is(err, requester.ErrNoSecret) || !strings.Contains(err.Error(), want):
			t.Errorf("%s: got %d entries and %v, want ErrNoSecret with %q", name, len(data), err, want)
		}
	}
}
