package qemu

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"
)

// checkImage verifies that a file is a self-contained qcow2 image. An image that refers to other files would expose
// them to the guest.
func checkImage(ctx context.Context, path string) error {
	output, err := exec.CommandContext(ctx, "qemu-img", "info", "--output=json", "-f", "qcow2", path).Output() //nolint:gosec // our own file
	if err != nil {
		return errors.New("the image is not in qcow2 format")
	}
	var info struct {
		Backing  string `json:"backing-filename"`
		Specific struct {
			Data struct {
				File string `json:"data-file"`
			}
		} `json:"format-specific"`
	}
	if err := json.Unmarshal(output, &info); err != nil {
		return fmt.Errorf("qemu-img: %w", err)
	}
	if info.Backing != "" || info.Specific.Data.File != "" {
		return errors.New("the image is not self-contained: it refers to another file")
	}
	return nil
}
