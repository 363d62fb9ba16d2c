//go:build linux

package agent

import (
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"syscall"

	"golang.org/x/sys/unix"

	"socialweb.computer/infra-apiserver/internal/guest"
)

// secretAccess has the owners and modes of the Secrets' files by name. The names . and .. stand for their two
// directories. The files are in memory, so the agent stores what the user has set, and sets it again.
type secretAccess map[string]fileAccess

type fileAccess struct {
	UID  uint32      `json:"uid"`
	GID  uint32      `json:"gid"`
	Mode fs.FileMode `json:"mode"`
}

// apply gives a file the owner and the mode that are stored for a name, if there are any.
func (s secretAccess) apply(name, path string) error {
	f, found := s[name]
	if !found {
		return nil
	}
	if err := os.Chown(path, int(f.UID), int(f.GID)); err != nil {
		return err
	}
	return os.Chmod(path, f.Mode)
}

// current returns the owners and modes as they are now. A missing file keeps its entry.
func (s secretAccess) current(secrets map[string][]byte) secretAccess {
	if len(secrets) == 0 {
		return s
	}
	now := secretAccess{}
	for _, name := range append(slices.Collect(maps.Keys(secrets)), ".", "..") {
		if info, err := os.Stat(filepath.Join(guest.SecretsDir, name)); err == nil {
			owner := info.Sys().(*syscall.Stat_t)
			now[name] = fileAccess{UID: owner.Uid, GID: owner.Gid, Mode: info.Mode().Perm()}
		} else if stored, found := s[name]; found {
			now[name] = stored
		}
	}
	return now
}

// recordSecretAccess stores the owners and modes if they have changed.
func (a *Agent) recordSecretAccess() {
	a.mu.Lock()
	defer a.mu.Unlock()
	i := a.instance
	if i == nil {
		return
	}
	if now := i.SecretAccess.current(i.configuration.Secrets); !maps.Equal(now, i.SecretAccess) {
		i.SecretAccess = now
		if err := i.save(); err != nil {
			a.log.Error(err, "Failed to store the owners and modes of the Secrets' files")
		}
	}
}

// watchSecretAccess records each change as it happens, so that it also survives a power cut. The watch begins
// once the directory exists, and lasts as long as the process. The caller holds the lock.
func (a *Agent) watchSecretAccess() {
	if _, err := os.Stat(guest.SecretsDir); err != nil || a.watchesSecrets {
		return
	}
	fd, err := unix.InotifyInit1(unix.IN_CLOEXEC | unix.IN_NONBLOCK)
	if err != nil {
		return // The shutdown records the changes.
	}
	for _, dir := range []string{guest.SecretsDir, filepath.Dir(guest.SecretsDir)} {
		_, _ = unix.InotifyAddWatch(fd, dir, unix.IN_ATTRIB) // as above
	}
	a.watchesSecrets = true
	go func() {
		events, buffer := os.NewFile(uintptr(fd), "inotify"), make([]byte, 4096)
		for _, err := events.Read(buffer); err == nil; _, err = events.Read(buffer) {
			a.recordSecretAccess()
		}
	}()
}
