//go:build linux

package freeze

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"socialweb.computer/infra-apiserver/internal/guest/mounts"
)

// fenceTimeout limits the wait for a process in uninterruptible sleep.
const fenceTimeout = time.Minute

// Fence stops the user's processes until Unfence is called or the guest restarts. It returns the
// fence's ID. A second call returns the same ID if the fence still holds. Otherwise the call stops
// any new processes and returns a new ID. After an error, some processes may be stopped.
//
// The argument paths lists the directories that must not change while the fence holds. Fence calls
// visited for each entry that it examines there.
func Fence(ctx context.Context, paths []string, visited func()) (string, error) {
	o, err := begin(ctx)
	if err != nil {
		return "", err
	}
	defer o.end()
	if id, err := o.check(visited); err != nil || id != "" && slices.Equal(paths, o.record.Paths) {
		return id, err
	}
	if o.record == nil {
		o.record = &record{Fence: true}
		if o.record.Except, err = alreadyStopped(); err != nil {
			return "", err
		}
	}
	o.record.ID, o.record.Paths = "", paths
	if err := o.record.save(); err != nil {
		return "", err
	}
	if err := o.stopEverything(ctx); err != nil {
		return "", err
	}
	o.record.ID, o.record.Fingerprint = rand.Text(), fingerprint(paths, visited)
	return o.record.ID, o.record.save()
}

func (o *operation) stopEverything(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, fenceTimeout)
	defer cancel()
	if err := o.suspendSystemd(ctx); err != nil {
		return err
	}
	return o.stopAll(ctx)
}

// FenceID returns the ID of the fence. It returns "" if the guest is not fenced or if the fence is
// lost. A fence is lost once one of the user's processes runs or a file in its paths changes, for
// example through a new login. FenceID calls visited for each entry that it examines.
func FenceID(ctx context.Context, visited func()) (string, error) {
	o, err := begin(ctx)
	if err != nil {
		return "", err
	}
	defer o.end()
	return o.check(visited)
}

// Fenced reports whether the guest has a fence, even a lost one. Any process can call it.
func Fenced() bool {
	r, err := readRecord()
	return err == nil && r != nil && r.Fence
}

// check returns the fence's ID if the fence holds. It records a loss, so that the ID never returns.
func (o *operation) check(visited func()) (string, error) {
	r := o.record
	if r == nil || r.ID == "" {
		return "", nil
	}
	running, err := o.anyRunning()
	if err != nil {
		return "", err
	}
	group := o.systemdGroup()
	if !running && (group == "" || groupFileContains(group, "cgroup.freeze", "1")) && fingerprint(r.Paths, visited) == r.Fingerprint {
		return r.ID, nil
	}
	r.ID = ""
	return "", r.save()
}

// anyRunning reports whether two scans find the same running process. One scan can mistake a command
// of the requester, which has no command line while it starts or exits.
func (s *scope) anyRunning() (bool, error) {
	first, err := s.targets()
	if first = slices.DeleteFunc(first, (*process).halted); err != nil || len(first) == 0 {
		return false, err
	}
	time.Sleep(100 * pollInterval)
	second, err := s.targets()
	return slices.ContainsFunc(second, func(p *process) bool {
		return !p.halted() && slices.ContainsFunc(first, func(q *process) bool { return q.identity == p.identity })
	}), err
}

// fingerprint returns a hash that changes whenever a file in paths changes. It skips the same mounts
// as a backup.
func fingerprint(paths []string, visited func()) string {
	hash := sha256.New()
	excluded, _ := mounts.Read(paths) // findScope has already checked /proc
	for _, root := range paths {
		if excluded.Covers(root) {
			continue
		}
		if target, err := filepath.EvalSymlinks(root); err == nil {
			root = target
		}
		_ = filepath.WalkDir(root, func(path string, entry fs.DirEntry, _ error) error { // the function returns no error
			if excluded[path] != "" && entry != nil && entry.IsDir() {
				return fs.SkipDir
			}
			var s syscall.Stat_t
			err := syscall.Lstat(path, &s)
			fmt.Fprintln(hash, len(path), path, err, s.Ino, s.Size, s.Ctim.Nano())
			visited()
			return nil
		})
	}
	return hex.EncodeToString(hash.Sum(nil))
}

// Unfence continues the processes of a fenced guest. It does nothing if the guest is not fenced.
func Unfence(ctx context.Context) error {
	o, err := begin(ctx)
	if err != nil {
		return err
	}
	defer o.end()
	if o.record == nil {
		return nil
	}
	o.record.ID = ""
	if err := o.record.save(); err != nil {
		return err
	}
	// systemd resumes last, because it would restart a service that does not answer its watchdog.
	if err := errors.Join(o.continueAll(o.record.Except), o.resumeSystemd()); err != nil {
		return err
	}
	return os.Remove(recordFile)
}
