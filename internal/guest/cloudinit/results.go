//go:build linux

package cloudinit

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"go.yaml.in/yaml/v3"

	"socialweb.computer/infra-apiserver/internal/guest/userdata"
	"socialweb.computer/infra-apiserver/internal/util/atomicfile"
)

const (
	// renderedConfig is the file name of the merged cloud-config, both in cloud-init's directory
	// and in the agent's directory.
	renderedConfig  = "cloud-config.txt"
	renderedScripts = "rendered-scripts"
	// bootConfig is the file that configures cloud-init at later boots.
	bootConfig = "/etc/cloud/cloud.cfg.d/99-infra-guest.cfg"
)

// bootKeys configure the modules that cloud-init runs at every boot.
var bootKeys = []string{
	"hostname", "fqdn", "preserve_hostname", "prefer_fqdn_over_hostname", "create_hostname_file", "manage_etc_hosts",
	"growpart", "resize_rootfs",
}

// Collect saves the configuration that the first stage has read from the user data. It moves the
// scripts out of cloud-init's directory, and prevents later boots from resetting the hostname and
// /etc/hosts.
func (i *Instance) Collect() error {
	config, err := os.ReadFile(i.path(renderedConfig))
	if err != nil {
		return err
	}
	if err := errors.Join(atomicfile.Write(filepath.Join(i.Dir, renderedConfig), config, 0o600), i.takeScripts(), restoreCloudID()); err != nil {
		return err
	}
	var all map[string]yaml.Node
	if err := yaml.Unmarshal(config, &all); err != nil {
		return errors.New("cloud-init produced invalid YAML") // err can quote user data
	}
	hostname, err := os.Hostname()
	if err != nil {
		return err
	}
	kept := map[string]any{}
	if _, qualified := all["fqdn"]; !qualified {
		kept["hostname"] = hostname
	}
	for _, key := range bootKeys {
		if node, ok := all[key]; ok {
			var value any
			if node.Decode(&value) == nil {
				kept[key] = value
			}
		}
	}
	data, err := yaml.Marshal(kept)
	if err != nil {
		return err
	}
	return atomicfile.Write(bootConfig, append([]byte("# Written by infra-guest from the user data.\n"), data...), 0o644)
}

func (i *Instance) takeScripts() error {
	scripts, err := readFiles(i.path("scripts"))
	if err != nil {
		return err
	}
	dir := filepath.Join(i.Dir, renderedScripts)
	errs := []error{os.MkdirAll(dir, 0o700)}
	for name, content := range scripts {
		if name != "runcmd" { // the placeholder from an earlier run
			errs = append(errs, atomicfile.Write(filepath.Join(dir, name), content, 0o600), os.Remove(i.path("scripts/"+name)))
		}
	}
	return errors.Join(errs...)
}

// Rendered returns the steps that the agent must run for opaque user data. User data is opaque if
// only cloud-init can parse it. Rendered reads the files that Collect has saved. The plan is empty
// if cloud-init's first stage failed before it produced these files.
func (i *Instance) Rendered(data *userdata.CloudInit) (*userdata.Plan, error) {
	config, err := os.ReadFile(filepath.Join(i.Dir, renderedConfig))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	scripts, err := readFiles(filepath.Join(i.Dir, renderedScripts))
	if err != nil {
		return nil, err
	}
	rejected, err := data.Rejected(config)
	if err != nil {
		return nil, err
	}
	plan, err := userdata.ParseRendered(config, scripts)
	if err != nil {
		return nil, err
	}
	plan.Invalid = append(rejected, plan.Invalid...)
	return plan, nil
}

// BootHooks returns the paths of the instance's #cloud-boothook scripts, in order.
func (i *Instance) BootHooks() []string {
	paths, _ := filepath.Glob(i.path("boothooks/*")) // the pattern is valid
	return paths
}

// readFiles returns the regular files of a directory, which may be missing.
func readFiles(dir string) (map[string][]byte, error) {
	entries, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	files := map[string][]byte{}
	for _, entry := range entries {
		if entry.Type().IsRegular() {
			if files[entry.Name()], err = os.ReadFile(filepath.Join(dir, entry.Name())); err != nil {
				return nil, err
			}
		}
	}
	return files, nil
}
