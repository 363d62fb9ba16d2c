package backup

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/lru"

	"socialweb.computer/infra-apiserver/internal/atproto/pdsnet"
	"socialweb.computer/infra-apiserver/internal/backup/storage"
	"socialweb.computer/infra-apiserver/internal/controller/framework"
	"socialweb.computer/infra-apiserver/pkg/apis/socialweb/v1alpha1"
)

type secret map[string]string

func (s secret) Secret(context.Context, string, v1alpha1.SecretReference) (map[string][]byte, error) {
	data := map[string][]byte{}
	for key, value := range s {
		data[key] = []byte(value)
	}
	return data, nil
}

func newLocations(directory string, s secret) *locations {
	return &locations{
		directory: directory, secrets: s, dialer: pdsnet.NewDialer(false), buckets: lru.New(1),
		passwords: func(context.Context, string) ([]string, error) { return []string{"default"}, nil },
	}
}

var secretRef = &v1alpha1.SecretReference{Name: "backups"}

func TestEachWorkspaceHasOneDirectory(t *testing.T) {
	dir := t.TempDir()
	for workspace, want := range map[string]string{"default": "default", "root:team": "root:team", "a/b": "a%2Fb", "..": ""} {
		backend, passwords, err := newLocations(dir, secret{keyPassword: "chosen\r\n"}).Locate(t.Context(), workspace, secretRef)
		if err != nil || passwords[0] != "chosen" {
			t.Fatalf("Locate(%q) = %q, %v, want the password without its line break", workspace, passwords, err)
		}
		err = backend.Save(t.Context(), "file", nil)
		if want == "" {
			if !errors.Is(err, storage.ErrInvalidLocation) {
				t.Errorf("Save in workspace %q = %v, want ErrInvalidLocation", workspace, err)
			}
		} else if _, statErr := os.Stat(filepath.Join(dir, want, "file")); statErr != nil {
			t.Errorf("workspace %q: %v, want a file in %s", workspace, errors.Join(err, statErr), want)
		}
	}
}

func TestWrongLocationNamesTheRemedy(t *testing.T) {
	server := httptest.NewTLSServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { t.Error("the private server got a request, want none") }))
	defer server.Close()
	const value = "confidential"
	for want, s := range map[string]secret{
		"the key password is missing":        {},
		`the unknown key "URL"`:              {keyPassword: value, "URL": server.URL},
		"the key url is missing":             {keyPassword: value, keyAccessKeyID: "id", keySecretAccessKey: value},
		"the key secretAccessKey is missing": {keyPassword: value, keyURL: server.URL + "/bucket", keyAccessKeyID: "id"},
		"no --backup-dir":                    {keyPassword: value},
		"--allow-private-backup-storage":     {keyPassword: value, keyURL: server.URL + "/bucket\n", keyAccessKeyID: "id", keySecretAccessKey: value},
	} {
		backend, _, err := newLocations("", s).Locate(t.Context(), "default", secretRef)
		if err == nil {
			_, err = backend.List(t.Context(), "keys")
		}
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), value) {
			t.Errorf("error = %v, want one that contains %q and no secret", err, want)
		}
	}
}

// An installation has imported a recovery key, and its backup directory is still empty. A private
// deployment must wait until the directory has any repository.
func TestRecoveredInstallationWaitsForItsDirectory(t *testing.T) {
	dir, w := t.TempDir(), newWorld(t)
	l := newLocations(dir, nil)
	w.r.DirectoryLost = l.directoryLost
	private := func(c *v1alpha1.ComputeContract) {
		c.Labels = map[string]string{v1alpha1.LabelContract: "db"}
		c.OwnerReferences = []metav1.OwnerReference{{APIVersion: v1alpha1.SchemeGroupVersion.String(), Kind: "Infra", Name: "shop", UID: "shop", Controller: new(true)}}
	}
	w.create("before", private)
	w.settle()
	w.want("before", restored, v1alpha1.ReasonRestoring)

	l.passwords = func(context.Context, string) ([]string, error) { return []string{"current", "imported"}, nil }
	w.create("after", private)
	w.settle()
	w.want("after", restored, v1alpha1.ReasonRepositoryMissing, "recovery key")
	w.equal("Mkdir", os.Mkdir(filepath.Join(dir, "other"), 0o700), nil)
	w.wait(maxUrgentDelay)
	w.want("after", restored, v1alpha1.ReasonRestoring)
}

// The backup directory is empty although another guest has backups. A contract that remembers no
// backups must wait until the directory returns, unless it asks for an empty guest.
func TestEmptiedDirectoryGivesNoEmptyGuest(t *testing.T) {
	w := newWorld(t)
	w.serve("other", "rows", func(c *v1alpha1.ComputeContract) { c.Spec.Backup.Repository = "other/db" })
	l := &locations{directory: t.TempDir()}
	w.r.DirectoryEmptied = func(ctx context.Context, _ string) (bool, error) {
		return l.directoryEmptied(ctx, framework.DefaultWorkspace, []any{w.get("other")})
	}
	w.create("again")
	w.create("empty", from(v1alpha1.FromNone))
	w.create("secret", latest(strings.Repeat("a", 64)), func(c *v1alpha1.ComputeContract) {
		c.Spec.Backup.SecretRef = &v1alpha1.SecretReference{Name: "own"}
	})
	w.settle()
	w.want("secret", restored, v1alpha1.ReasonRepositoryMissing, "the Secret own (or the backup directory, if that Secret has no url)")
	w.want("again", restored, v1alpha1.ReasonRepositoryMissing, "other guests", "the backup directory")
	w.want("empty", restored, v1alpha1.ReasonRestoring)
	w.equal("Mkdir", os.MkdirAll(filepath.Join(l.directory, framework.DefaultWorkspace, "other"), 0o700), nil)
	w.wait(maxUrgentDelay)
	w.want("again", restored, v1alpha1.ReasonRestoring)
}
