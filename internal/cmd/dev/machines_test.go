package dev

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"socialweb.computer/infra-apiserver/internal/installation"
	"socialweb.computer/infra-apiserver/internal/provider/machinehost"
)

func TestFlagsOfMachines(t *testing.T) {
	dir := t.TempDir()
	file := filepath.Join(dir, "my image #1.qcow2")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ guests, image, reach, err, source string }{
		{guests: GuestsQEMU, source: installation.DefaultImage().Source},
		{guests: GuestsQEMU, image: dir, reach: "10.1.0.0/16", source: "file://" + dir},
		{guests: GuestsQEMU, image: file, source: "file://" + dir + "/my%20image%20%231.qcow2#sha256=e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855"},
		{guests: GuestsQEMU, image: "debian-13", err: `--qemu-guests-image "debian-13": no such file`},
		{guests: GuestsQEMU, image: "https://example.com/debian.qcow2", err: "a checksum is required"},
		{guests: GuestsQEMU, reach: "10.1.0.0", err: `--qemu-guests-reach "10.1.0.0": must be a CIDR`},
		{guests: GuestsLocal, image: dir, err: "require --guests=qemu"},
		{guests: "kvm", err: `--guests "kvm": must be local, qemu, container or empty`},
	} {
		o := NewOptions()
		o.DataDir, o.Guests, o.QEMUImage, o.QEMUReach = t.TempDir(), c.guests, c.image, strings.Fields(c.reach)
		if err := o.Validate(); err != nil || c.err != "" {
			if err == nil || c.err == "" || !strings.Contains(err.Error(), c.err) {
				t.Errorf("%+v: error = %v, want %q", c, err, c.err)
			}
			continue
		}
		image, err := o.machineImage()
		if err == nil {
			err = machinehost.CheckSource(image.Source)
		}
		if err != nil || image.Source != c.source {
			t.Errorf("%+v: source = %s, error = %v, want %s", c, image.Source, err, c.source)
		}
	}
}
