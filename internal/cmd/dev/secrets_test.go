package dev_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/testutil/testdev"
)

func TestSecretsWithKubectl(t *testing.T) {
	t.Parallel()
	d := testdev.Start(t, testdev.Options{})
	k, dir := d.Kubectl(t), filepath.Join(filepath.Dir(d.Kubeconfig), "secrets")
	content := func(path ...string) string {
		data, err := os.ReadFile(filepath.Join(path...))
		require.NoError(t, err)
		return string(data)
	}
	k.Run(t, "create", "secret", "generic", "shop", "--from-literal=token=one", "--dry-run=server")
	k.Run(t, "create", "secret", "generic", "shop", "--from-literal=token=one")
	require.Equal(t, "one", content(dir, "shop", "token"))
	require.Contains(t, k.Fails(t, "", "create", "secret", "generic", "shop", "-n", "other"), "only one namespace")
	stale := k.Run(t, "get", "secret", "shop", "-o", "yaml")
	k.Run(t, "patch", "secret", "shop", "-p", `{"data": {"token": null}, "stringData": {"key": "two"}}`)
	require.NoFileExists(t, filepath.Join(dir, "shop", "token"))
	require.Contains(t, k.Fails(t, stale, "replace", "-f", "-"), "has been modified")
	require.NoError(t, os.WriteFile(filepath.Join(dir, "shop", "key"), []byte("abc"), 0o600))
	require.Equal(t, "YWJj", k.Run(t, "get", "secret", "shop", "-o", "jsonpath={.data.key}"))

	manifest := func(fields string) string {
		return "apiVersion: v1\nkind: Secret\nmetadata: {name: vault, namespace: prod, labels: {app: db}}\n" + fields
	}
	require.Contains(t, k.Fails(t, manifest("stringdata: {a: b}"), "apply", "-f", "-"), "unknown field")
	require.Contains(t, k.Fails(t, manifest("stringData: {../a: b}"), "apply", "-f", "-"), "data[../a]")
	k.RunIn(t, manifest("stringData: {password: first}"), "apply", "-f", "-")
	require.Equal(t, "secret/vault", strings.TrimSpace(k.Run(t, "get", "secrets", "-A", "-l", "app=db", "-o", "name")))
	require.NotContains(t, k.Run(t, "get", "secrets"), "vault")
	for _, step := range []struct{ verb, lost string }{{"apply", "first"}, {"delete", "second"}} {
		result := k.Do(t, manifest("stringData: {password: second}"), step.verb, "-f", "-")
		_, kept, found := strings.Cut(result.Err, "kept in ")
		require.True(t, found, "%+v", result)
		require.Equal(t, step.lost, content(strings.TrimSpace(kept), "password"))
	}
	require.NoDirExists(t, filepath.Join(dir, "vault"))
	for _, value := range []string{"one", "two"} {
		k.RunIn(t, manifest("stringData: {key: "+value+"}"), "apply", "--server-side", "-f", "-")
		require.Equal(t, value, content(dir, "vault", "key"))
	}

	k.RunIn(t, manifest("stringData: {other: one}"), "apply", "-f", "-")
	k.RunIn(t, manifest("stringData: {other: two, .npmrc: three}"), "apply", "--server-side", "-f", "-")
	for _, name := range []string{".env", ".other.swp", "other~", "#other#"} {
		require.NoError(t, os.WriteFile(filepath.Join(dir, "vault", name), nil, 0o600))
	}
	require.Equal(t, ".env .npmrc key other ", k.Run(t, "get", "secret", "vault", "-n", "prod", "-o", "go-template={{range $key, $_ := .data}}{{$key}} {{end}}"))
}
