//go:build linux

// Package cloudinit lets the image's cloud-init apply user data that arrives after the boot. The
// package only writes and reads cloud-init's files, and starts no programs.
//
// The agent runs cloud-init's stages for a separate NoCloud instance. A file defines the datasource
// of that instance, and cloud-init reads the file only when the agent runs it. Every boot therefore
// still uses the provider's seed, which installs the agent. Because cloud-init tracks finished
// modules separately for each instance, it does not repeat the modules of either instance.
//
// The agent uses the image's own cloud-init, because a copy of its modules would never be complete. Only the agent's
// runs of cloud-init see the user data.
package cloudinit

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"time"

	"socialweb.computer/infra-apiserver/internal/guest/userdata"
	"socialweb.computer/infra-apiserver/internal/util/atomicfile"
)

const (
	cloudDir = "/var/lib/cloud"
	runDir   = "/run/cloud-init"
	// idPrefix is the prefix of the cloud-init instance IDs that the agent creates.
	idPrefix = "infra-guest-"
)

// Stage is one run of cloud-init.
type Stage struct {
	// Name is the stage's key in cloud-init's status file.
	Name string
	// Command runs the stage. Its environment must include the variable that [Instance.Prepare]
	// returns.
	Command []string
}

// Stages are the runs that apply user data, in order. The local stage is left out, because it only
// configures the network.
var Stages = []Stage{
	{"init", []string{"cloud-init", "init"}},
	{"modules-config", []string{"cloud-init", "modules", "--mode=config"}},
	{"modules-final", []string{"cloud-init", "modules", "--mode=final"}},
}

// Installed reports whether the system has cloud-init.
func Installed() bool {
	_, err := exec.LookPath("cloud-init")
	return err == nil
}

// AwaitBootCommand returns a command that waits until cloud-init has finished its part of the boot.
// The command also ends if cloud-init has failed or is disabled. If systemd is not running,
// AwaitBootCommand returns nil.
func AwaitBootCommand() []string {
	if _, err := os.Stat("/run/systemd/system"); err != nil {
		return nil
	}
	return []string{"systemd-run", "--quiet", "--property=Type=oneshot", "--property=After=cloud-final.service", "true"}
}

// Instance is one configuration of the guest, as cloud-init sees it.
type Instance struct {
	// Dir is the agent's directory for the configuration. Its base name is unique.
	Dir string
	// PublicKeys are the authorized_keys lines of the provider and of the contract.
	PublicKeys []string
}

func (i *Instance) id() string { return idPrefix + filepath.Base(i.Dir) }

// path returns a path in cloud-init's directory for the instance.
func (i *Instance) path(name string) string {
	return filepath.Join(cloudDir, "instances", i.id(), name)
}

// vendorData contains defaults that user data can override. They preserve root's authorized keys
// and the system's host keys.
const vendorData = `#cloud-config
disable_root: false
ssh_deletekeys: false
no_ssh_fingerprints: true
ssh: {emit_keys_to_console: false}
`

// Prepare writes the files that select this instance for the next run of cloud-init's first stage.
// It returns an environment variable, which the caller must pass to every stage.
func (i *Instance) Prepare(data *userdata.CloudInit) (variable string, err error) {
	hostname, err := os.Hostname()
	if err != nil {
		return "", err
	}
	// These settings override the user data. Commands are disabled with the no-op ":", because
	// cloud-init's schema does not allow an empty list.
	config := map[string]any{
		"datasource_list": []string{"NoCloud"},
		"datasource": map[string]any{"NoCloud": map[string]any{
			"fs_label": nil, "seedfrom": nil, "user-data": string(data.UserData), "vendor-data": vendorData,
			"meta-data": map[string]any{"instance-id": i.id(), "local-hostname": hostname, "public-keys": append([]string{}, i.PublicKeys...)},
		}},
		"network":       map[string]any{"config": "disabled"},
		"runcmd":        []string{":"},
		"power_state":   map[string]any{"mode": "poweroff", "condition": false},
		"final_message": "cloud-init $version has applied its modules",
	}
	if !data.Opaque { // the agent runs bootcmd itself, except in opaque user data, which it cannot parse beforehand
		config["bootcmd"] = []string{":"}
	}
	encoded, err := json.Marshal(config)
	if err != nil {
		return "", err
	}
	path := filepath.Join(i.Dir, "cloud-init.json")
	errs := []error{atomicfile.Write(path, encoded, 0o600)}
	// Remove the state of cloud-init's earlier run. The link named "instance" points to the cached
	// datasource, and the other files contain that run's result.
	for _, stale := range []string{
		cloudDir + "/instance", runDir + "/.instance-id", statusFile, resultFile, runDir + "/result.json",
	} {
		errs = append(errs, os.RemoveAll(stale))
	}
	return "CLOUD_CFG=" + path, errors.Join(errs...)
}

// RetryInterrupted makes cloud-init repeat the module that started last. cloud-init marks a module as
// done before it runs the module.
func (i *Instance) RetryInterrupted() error {
	entries, err := os.ReadDir(i.path("sem"))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	var latest time.Time
	var last []string
	for _, entry := range entries {
		info, err := entry.Info()
		if err != nil {
			return err
		}
		if info.ModTime().After(latest) {
			latest, last = info.ModTime(), nil
		}
		if info.ModTime().Equal(latest) {
			last = append(last, entry.Name())
		}
	}
	for _, name := range last {
		err = errors.Join(err, os.Remove(i.path("sem/"+name)))
	}
	return err
}

var (
	failedModule = regexp.MustCompile(`^\('([\w-]{1,64})',`)
	failedCode   = regexp.MustCompile(`Exit code: (\d{1,3})\b`)
)

// Failure returns the first module that failed in a stage, and the exit code of the module's
// command. An unknown module is reported as "", and an unknown exit code as 1. Failure omits
// cloud-init's error message, because the message can quote user data.
func (s Stage) Failure() (module string, exitCode int) {
	var status struct{ V1 map[string]json.RawMessage }
	var stage struct{ Errors []string }
	data, err := os.ReadFile(statusFile)
	if err != nil || json.Unmarshal(data, &status) != nil || json.Unmarshal(status.V1[s.Name], &stage) != nil || len(stage.Errors) == 0 {
		return "", 1
	}
	if m := failedModule.FindStringSubmatch(stage.Errors[0]); m != nil {
		module = m[1]
	}
	if m := failedCode.FindStringSubmatch(stage.Errors[0]); m != nil {
		exitCode, _ = strconv.Atoi(m[1]) // the pattern matches only digits
	}
	return module, max(exitCode, 1)
}
