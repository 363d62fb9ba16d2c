//go:build linux

package cloudinit

import (
	"errors"
	"os"
	"path/filepath"
)

const (
	perOnceDir = cloudDir + "/scripts/per-once"
	// perOnceDoneDir is the directory to which scripts are moved after they have run.
	perOnceDoneDir = perOnceDir + ".done"
)

// RenewPerOnce makes cloud-init run the scripts in its "per-once" directory again, because the user
// data may add scripts there. Without this step, cloud-init would skip the directory, because the
// first boot has marked it as done. RenewPerOnce moves the first boot's scripts out of the
// directory, so that they do not run twice.
func RenewPerOnce() error {
	marks, _ := filepath.Glob(cloudDir + "/sem/config_scripts?per?once.once") // the pattern is valid
	if len(marks) == 0 {
		return nil
	}
	scripts, _ := filepath.Glob(perOnceDir + "/*")
	for _, script := range scripts {
		if err := os.MkdirAll(perOnceDoneDir, 0o700); err != nil {
			return err
		}
		if err := os.Rename(script, filepath.Join(perOnceDoneDir, filepath.Base(script))); err != nil {
			return err
		}
	}
	var errs []error
	for _, mark := range marks {
		errs = append(errs, os.Remove(mark))
	}
	return errors.Join(errs...)
}
