package dev

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net/url"
	"os"
	"path/filepath"
	"strings"

	"socialweb.computer/infra-apiserver/internal/provider/qemu"
	"socialweb.computer/infra-apiserver/internal/provider/supervisor"
	hostingv1alpha1 "socialweb.computer/infra-apiserver/pkg/apis/hosting/v1alpha1"
)

// defaultImage is a dated build, because the checksum of Debian's latest image changes.
const defaultImage = "https://cloud.debian.org/images/cloud/trixie/20261103-2651/debian-13-genericcloud-amd64-20261103-2651.qcow2" +
	"#sha512=d25999de0770d4cde1be72c299ba3ad94eac7ea8fd4d18f8cc86c69df69337e2e8a91d64465a9bfd8f2a78c566fcbcb0842eacc91c09efdef72d719d9f13b535"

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
		errs = append(errs, fmt.Errorf("--qemu-guests-image %q: %w: specify a qcow2 file, or a URL with a checksum", o.QEMUImage, cause(err)))
	}
	return errs
}

// machineImage returns the image that the offer lists with --guests=qemu.
func (o *Options) machineImage() (hostingv1alpha1.OfferedImage, error) {
	image, err := PinImage(o.QEMUImage)
	if err != nil {
		return image, fmt.Errorf("--qemu-guests-image: %w", err)
	}
	return image, nil
}

// DefaultImage returns the image that this release offers by default.
func DefaultImage() hostingv1alpha1.OfferedImage {
	return hostingv1alpha1.OfferedImage{Name: "debian-13", Source: defaultImage, Description: "Debian 13 cloud image"}
}

// PinImage returns the offered image for a path, or for a URL with a checksum. The default is Debian 13.
func PinImage(source string) (image hostingv1alpha1.OfferedImage, err error) {
	if source == "" {
		return DefaultImage(), nil
	}
	if !strings.Contains(source, "://") {
		if source, err = fileSource(source); err != nil {
			return image, err
		}
	}
	return hostingv1alpha1.OfferedImage{Name: "custom", Source: source}, qemu.CheckSource(source)
}

// fileSource returns the URL of a directory, or the URL and the checksum of a file.
func fileSource(path string) (string, error) {
	path, err := filepath.Abs(path)
	if err != nil {
		return "", err
	}
	source := &url.URL{Scheme: "file", Path: path}
	f, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer f.Close() //nolint:errcheck // only read
	if info, err := f.Stat(); err != nil || info.IsDir() {
		return source.String(), err
	}
	sum := sha256.New()
	_, err = io.Copy(sum, f)
	source.Fragment = "sha256=" + hex.EncodeToString(sum.Sum(nil))
	return source.String(), err
}

// newMachines returns the qemu provider, whose guests stop with the dev server.
func newMachines(o *Options, agent string) (*supervisor.Provider, error) {
	program, err := qemu.FindProgram(agent)
	if err != nil {
		return nil, err
	}
	reach, err := qemu.ParseReach(o.QEMUReach)
	if err != nil {
		return nil, err
	}
	return qemu.New(qemu.Config{
		Config:  supervisor.Config{Dir: filepath.Join(o.DataDir, qemu.Name), Agent: agent, StopGuestsOnExit: true},
		Program: program, Reach: reach, Limits: qemu.DefaultLimits(), FirstUID: qemu.DefaultFirstUID,
	})
}
