//go:build linux

package cloudinit

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"socialweb.computer/infra-apiserver/internal/util/atomicfile"
)

// The command `cloud-init status` reports "running" as long as runDir contains status.json but no
// result.json. Both files are relative links into cloudDir.
//
// However, cloud-init creates result.json before the user data has finished. This happens at boot,
// and also when the agent runs cloud-init. If the agent deleted the file, a waiting process could
// still see it first. HoldStatus therefore moves runDir into heldRoot. There, the relative link
// status.json still resolves, but result.json does not.
const (
	heldRoot   = runDir + ".held"
	heldRunDir = heldRoot + runDir
	statusFile = cloudDir + "/data/status.json"
	resultFile = cloudDir + "/data/result.json"
)

// failureMessage does not quote the user data, because all users can read cloud-init's status.
const failureMessage = "the user data failed: run infra-guest status and infra-guest log"

func statusHeld() bool {
	target, _ := os.Readlink(runDir) // it fails for a directory
	return target == heldRunDir
}

// swapRunDir exchanges the paths runDir and heldRunDir, of which one is a directory and the other a
// link. The exchange is atomic, because cloud-init may be running.
func swapRunDir() error {
	return unix.Renameat2(unix.AT_FDCWD, runDir, unix.AT_FDCWD, heldRunDir, unix.RENAME_EXCHANGE)
}

// HoldStatus makes `cloud-init status` report "running" until [ReleaseStatus] is called or the guest restarts.
func HoldStatus() error {
	if _, err := os.Stat(runDir); err != nil || statusHeld() {
		return nil //nolint:nilerr // cloud-init has not run in this boot
	}
	if err := os.RemoveAll(heldRoot); err != nil {
		return err
	}
	for link, target := range map[string]string{heldRoot + statusFile: statusFile, heldRunDir: heldRunDir} {
		if err := errors.Join(os.MkdirAll(filepath.Dir(link), 0o755), os.Symlink(target, link)); err != nil { //nolint:gosec // every user can read the status
			return err
		}
	}
	return swapRunDir()
}

// ReleaseStatus makes `cloud-init status` report cloud-init's own result again.
func ReleaseStatus() error {
	if !statusHeld() {
		return nil
	}
	if err := swapRunDir(); err != nil {
		return err
	}
	return errors.Join(os.RemoveAll(heldRoot), restoreCloudID())
}

// restoreCloudID recreates the target file of the cloud-id link, which cloud-init's first stage
// deletes. While HoldStatus is in effect, the link resolves to an unusual path. The stage therefore
// assumes that the file belongs to another cloud.
func restoreCloudID() error {
	const link = runDir + "/cloud-id"
	target, _ := os.Readlink(link) // older versions have no link
	id, found := strings.CutPrefix(target, link+"-")
	if _, err := os.Stat(link); !found || err == nil {
		return nil
	}
	return os.WriteFile(target, []byte(id+"\n"), 0o644) //nolint:gosec // every user can read it
}

// RecordResult makes `cloud-init status` report whether the user data failed, including the parts that the
// agent runs.
func RecordResult(failed bool) error {
	data, err := os.ReadFile(statusFile)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	var status map[string]map[string]any
	if err := errors.Join(err, json.Unmarshal(data, &status)); err != nil {
		return err
	}
	final, _ := status["v1"][Stages[len(Stages)-1].Name].(map[string]any)
	messages, _ := final["errors"].([]any)
	at := slices.IndexFunc(messages, func(m any) bool { return m == failureMessage })
	switch {
	case final == nil || failed == (at >= 0):
		return nil
	case failed:
		final["errors"] = append(messages, failureMessage)
	default: // an earlier configuration failed
		final["errors"] = slices.Delete(messages, at, at+1)
	}
	if err := atomicfile.WriteJSON(statusFile, status, 0o644); err != nil {
		return err
	}
	link := filepath.Join(runDir, filepath.Base(resultFile))
	if _, err := os.Lstat(link); err == nil || !failed {
		return nil
	}
	// cloud-init's final stage did not run. Write its result file, or `cloud-init status --wait`
	// would wait forever.
	if err := atomicfile.Write(resultFile, []byte(`{"v1": {"errors": ["`+failureMessage+`"]}}`), 0o644); err != nil {
		return err
	}
	return os.Symlink(resultFile, link)
}
