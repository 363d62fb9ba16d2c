package vm

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// A machine that boots with UEFI has its own copy of both firmware files, because the file with the
// UEFI variables works only with the matching firmware code.
const (
	firmwareCode = "uefi-code.fd"
	firmwareVars = "uefi-vars.fd"
)

// Offsets and partition types in the first sectors of a disk.
const (
	mbrCode     = 440
	mbrEntries  = 446
	gptEntries  = 2 * sectorSize
	gptEnd      = 34 * sectorSize
	mbrTypeEFI  = 0xef
	gptTypeEFI  = "\x28\x73\x2a\xc1\x1f\xf8\xd2\x11\xba\x4b\x00\xa0\xc9\x3e\xc9\x3b"
	gptTypeBIOS = "Hah!IdontNeedEFI"
)

// installFirmware copies the UEFI firmware to dir if the image does not boot with a BIOS.
func installFirmware(ctx context.Context, image, dir string) error {
	head := filepath.Join(dir, "head.new")
	defer os.Remove(head) //nolint:errcheck // the next attempt overwrites it
	if err := run(ctx, "qemu-img", "dd", "-f", "qcow2", "-O", "raw", "bs=512", "count=34", "if="+image, "of="+head); err != nil {
		return err
	}
	sectors, err := os.ReadFile(head)
	if err != nil || !needsUEFI(sectors) {
		return err
	}
	f, err := findFirmware("/etc/qemu/firmware", "/usr/share/qemu/firmware")
	if err != nil {
		return err
	}
	for name, from := range map[string]string{firmwareCode: f.Mapping.Executable.Filename, firmwareVars: f.Mapping.Template.Filename} {
		if err := run(ctx, "qemu-img", "convert", "-t", "writeback", "-O", "raw", from, filepath.Join(dir, name)); err != nil {
			return err
		}
	}
	return nil
}

// needsUEFI reports whether a disk has an EFI system partition and nothing that a BIOS can boot.
func needsUEFI(sectors []byte) bool {
	if len(sectors) < gptEnd {
		return false
	}
	if string(sectors[sectorSize:sectorSize+8]) != "EFI PART" {
		efi := false
		for entry := range slices.Chunk(sectors[mbrEntries:mbrEntries+64], 16) {
			efi = efi || entry[4] == mbrTypeEFI
		}
		return efi && bytes.Equal(sectors[:mbrCode], make([]byte, mbrCode))
	}
	efi, bios := false, false
	for entry := range slices.Chunk(sectors[gptEntries:gptEnd], 128) {
		efi = efi || string(entry[:16]) == gptTypeEFI
		bios = bios || string(entry[:16]) == gptTypeBIOS || entry[48]&4 != 0 // the attribute "legacy BIOS bootable"
	}
	return efi && (!bios || bytes.Equal(sectors[:mbrCode], make([]byte, mbrCode)))
}

// firmware is a descriptor as distributions install it (docs/interop/firmware.json in QEMU).
type firmware struct {
	Interfaces []string `json:"interface-types"`
	Features   []string
	Mapping    struct {
		Executable struct{ Filename string }
		Template   struct{ Filename string } `json:"nvram-template"`
	}
	Targets []struct {
		Architecture string
		Machines     []string
	}
}

// findFirmware returns the first UEFI firmware for our machine type that does not enforce Secure Boot.
func findFirmware(dirs ...string) (*firmware, error) {
	for _, dir := range dirs {
		paths, _ := filepath.Glob(filepath.Join(dir, "*.json")) // it fails only for an invalid pattern
		for _, path := range paths {
			f := &firmware{}
			if data, err := os.ReadFile(path); err == nil && json.Unmarshal(data, f) == nil && f.usable() {
				return f, nil
			}
		}
	}
	return nil, errors.New("the image boots only with UEFI, and the host has no UEFI firmware: install ovmf (Debian) or edk2-ovmf (Red Hat)")
}

func (f *firmware) usable() bool {
	if !slices.Contains(f.Interfaces, "uefi") || f.Mapping.Template.Filename == "" ||
		slices.Contains(f.Features, "requires-smm") || slices.Contains(f.Features, "enrolled-keys") {
		return false
	}
	for _, t := range f.Targets {
		if t.Architecture == "x86_64" && slices.ContainsFunc(t.Machines, func(m string) bool { return strings.HasPrefix(m, "pc-q35") }) {
			return true
		}
	}
	return false
}
