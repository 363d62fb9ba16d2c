package standalone

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"strconv"

	"k8s.io/utils/clock"

	"socialweb.computer/infra-apiserver/internal/cmd/dev"
)

// installKubeconfig gives the user who runs the command access to the API, and returns any advice to print. It
// never changes a kubeconfig that it did not write.
func (c *Config) installKubeconfig() (advice string) {
	admin := c.path("admin.kubeconfig")
	pki, err := dev.EnsurePKI(c.path("pki"), clock.RealClock{})
	if err == nil {
		err = dev.WriteKubeconfig(admin, "https://127.0.0.1:"+strconv.Itoa(c.port()), pki)
	}
	var path string
	if err == nil {
		path, err = copyToHome(admin)
	}
	switch {
	case err != nil:
		return fmt.Sprintf("To use the API, copy %s after the service has started (%v).\n", admin, err)
	case filepath.Base(path) != "config" || os.Getenv("KUBECONFIG") != "":
		return fmt.Sprintf("You already have a kubeconfig, so select this service with:\n  export KUBECONFIG=%q\n", path)
	}
	return ""
}

// copyToHome copies a kubeconfig to ~/.kube/config, or next to it if that file exists. Under sudo, it uses the
// home directory of the user who ran sudo.
func copyToHome(source string) (path string, err error) {
	content, err := os.ReadFile(source)
	if err != nil {
		return "", err
	}
	home, err := os.UserHomeDir()
	uid, gid := -1, -1
	if u, lookupErr := user.LookupId(os.Getenv("SUDO_UID")); lookupErr == nil && os.Geteuid() == 0 {
		home, err = u.HomeDir, nil
		uid, _ = strconv.Atoi(u.Uid)
		gid, _ = strconv.Atoi(u.Gid)
	}
	if err != nil {
		return "", err
	}
	dir := filepath.Join(home, ".kube")
	if err := os.Mkdir(dir, 0o700); err == nil {
		if err := os.Lchown(dir, uid, gid); err != nil {
			return "", err
		}
	}
	path = filepath.Join(dir, "config")
	if existing, err := os.ReadFile(path); !errors.Is(err, fs.ErrNotExist) && !bytes.Equal(existing, content) {
		path = filepath.Join(dir, "infra-apiserver.config")
	}
	if err := dev.WritePrivate(path, content); err != nil {
		return "", err
	}
	return path, os.Lchown(path, uid, gid)
}
