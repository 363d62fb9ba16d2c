package dev

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"socialweb.computer/infra-apiserver/internal/installation"
	"socialweb.computer/infra-apiserver/internal/provider/qemu"
	"socialweb.computer/infra-apiserver/internal/provider/supervisor"
	hostingv1alpha1 "socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
)

// checkMachines validates the flags of --guests=qemu.
func (o *Options) checkMachines() []error {
	if o.Guests != GuestsQEMU {
		if o.QEMUImage != "" || len(o.QEMUReach) > 0 {
			return []error{errors.New("--qemu-guests-image and --qemu-guests-reach require --guests=qemu")}
		}
		return nil
	}
	var errs []error
	if _, err := qemu.ParseReach(o.QEMUReach); err != nil {
		errs = append(errs, fmt.Errorf("--qemu-guests-reach %w", err))
	}
	if strings.Contains(o.QEMUImage, "://") {
		if err := qemu.CheckSource(o.QEMUImage); err != nil {
			errs = append(errs, fmt.Errorf("--qemu-guests-image: %w", err))
		}
	} else if _, err := os.Stat(o.QEMUImage); o.QEMUImage != "" && err != nil {
		errs = append(errs, fmt.Errorf("--qemu-guests-image %q: %w: specify a qcow2 file, or a URL with a checksum", o.QEMUImage, installation.WithoutPath(err)))
	}
	return errs
}

// machineImage returns the image that the offer lists with --guests=qemu.
func (o *Options) machineImage() (hostingv1alpha1.OfferedImage, error) {
	image, err := installation.PinImage(o.QEMUImage)
	if err != nil {
		return image, fmt.Errorf("--qemu-guests-image: %w", err)
	}
	return image, nil
}

// newMachines returns the qemu provider, whose guests stop with the dev server.
func newMachines(o *Options, agent string) (*supervisor.Provider, error) {
	options := qemu.DefaultOptions()
	options.Reach = o.QEMUReach
	return options.NewProvider(qemu.Config{Config: supervisor.Config{Dir: filepath.Join(o.DataDir, qemu.Name), Agent: agent, StopGuestsOnExit: true}})
}
