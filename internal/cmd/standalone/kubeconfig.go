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

	"socialweb.computer/infra-apiserver/internal/installation"
)

// installKubeconfig installs a kubeconfig for the user who runs the command, and returns any advice
// to print. It never changes a kubeconfig that it did not write.
func (c *Config) installKubeconfig() (advice string) {
	admin := c.path("admin.kubeconfig")
	pki, err := installation.EnsurePKI(c.path("pki"))
	if err == nil {
		err = installation.WriteKubeconfig(admin, "https://127.0.0.1:"+strconv.Itoa(c.port()), pki)
	}
	var path string
	if err == nil {
		path, err = copyToHome(admin)
	}
	switch {
	case err != nil:
		return fmt.Sprintf("To use the API, copy %s after the service has started (%v).\n", admin, err)
	case filepath.Base(path) != "config":
		return fmt.Sprintf("You already have a kubeconfig, so select this service with:\n  export KUBECONFIG=%q\n", path)
	}
	return fmt.Sprintf("kubectl and the plugin use the service through %s, unless KUBECONFIG is set.\n", path)
}

// copyToHome copies a kubeconfig to ~/.kube/config. If that file already exists, the copy gets
// another name in the same directory. Under sudo, copyToHome uses the home directory of the user
// who ran sudo.
func copyToHome(source string) (path string, err error) {
	content, err := os.ReadFile(source)
	if err != nil {
		return "", err
	}
	home, err := os.UserHomeDir()
	uid, gid := -1, -1
	if sudoer := os.Getenv("SUDO_UID"); sudoer != "" && os.Geteuid() == 0 {
		var u *user.User
		if u, err = user.LookupId(sudoer); err == nil {
			home = u.HomeDir
			uid, _ = strconv.Atoi(u.Uid)
			gid, _ = strconv.Atoi(u.Gid)
		}
	}
	if err != nil {
		return "", err
	}
	// The user controls the symbolic links in the home directory, so root must not follow a link
	// that leads outside that directory.
	root, err := os.OpenRoot(home)
	if err != nil {
		return "", err
	}
	defer root.Close() //nolint:errcheck // it only anchors paths
	if err := root.Mkdir(".kube", 0o700); err == nil {
		if err := root.Lchown(".kube", uid, gid); err != nil {
			return "", err
		}
	}
	name := ".kube/config"
	if existing, _ := root.ReadFile(name); bytes.Equal(existing, content) {
		return filepath.Join(home, name), nil
	}
	if _, err := root.Lstat(name); !errors.Is(err, fs.ErrNotExist) {
		name = ".kube/infra-apiserver.config"
		_ = root.Remove(name) // it is from an earlier setup, or creating it fails below
	}
	f, err := root.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return "", err
	}
	_, err = f.Write(content)
	return filepath.Join(home, name), errors.Join(err, f.Chown(uid, gid), f.Close())
}
