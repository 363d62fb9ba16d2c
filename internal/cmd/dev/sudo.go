package dev

import (
	"context"
	"os"
	"path/filepath"
	"strconv"

	"k8s.io/klog/v2"
)

// shareWithSudoUser gives the files for clients to the user who has started the server with sudo. Everything else
// stays with root. A failure does not prevent the start, because root can still read the files.
func (o *Options) shareWithSudoUser(ctx context.Context, p *pds, kubeconfig string) {
	uid, uidErr := strconv.Atoi(os.Getenv("SUDO_UID"))
	gid, gidErr := strconv.Atoi(os.Getenv("SUDO_GID"))
	if os.Geteuid() != 0 || uidErr != nil || gidErr != nil {
		return
	}
	files := []string{kubeconfig, filepath.Join(o.DataDir, "pds.json")}
	if o.PDS == "" {
		files = append(files, p.PasswordFile)
	}
	for _, file := range files {
		if err := share(file, uid, gid); err != nil {
			klog.FromContext(ctx).Error(err, "Reading this file requires sudo", "file", file)
		}
	}
}

// share makes a user the owner of a file. If the file's directory is private, the user's group may then pass through
// it, but cannot list or change it.
func share(file string, uid, gid int) error {
	if err := os.Lchown(file, uid, gid); err != nil {
		return err
	}
	dir := filepath.Dir(file)
	info, err := os.Stat(dir)
	if err != nil {
		return err
	}
	const passable = 0o710
	if mode := info.Mode().Perm(); mode != 0o700 && mode != passable {
		return nil // Its owner has chosen who may enter.
	}
	if err := os.Chown(dir, -1, gid); err != nil {
		return err
	}
	return os.Chmod(dir, passable)
}
