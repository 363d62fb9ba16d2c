package qemu

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"

	"socialweb.computer/infra-apiserver/internal/provider"
)

// path of an image once it is here.
func (k *kind) path(i *image) string { return filepath.Join(k.images, i.digest+".qcow2") }

// Prepare implements local.Kind: it fetches the image, unless it is here. Guests that need
// the same one wait for one fetch.
func (k *kind) Prepare(ctx context.Context, source string) error {
	i, err := k.image(source)
	if err != nil {
		return err
	}
	if i.digest == "" {
		for _, name := range []string{kernel, initrd} {
			if _, err := os.Stat(filepath.Join(i.from.Path, name)); err != nil {
				return provider.Refuse(provider.CodeImageUnknown, err)
			}
		}
		return nil
	}
	fetched := k.fetches.DoChan(i.digest, func() (any, error) { return nil, k.fetch(ctx, i) })
	select {
	case r := <-fetched:
		return r.Err // where it was another's that was called off, the next attempt fetches it
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

func (k *kind) fetch(ctx context.Context, i *image) error {
	path := k.path(i)
	if _, err := os.Stat(path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := os.MkdirAll(k.images, 0o700); err != nil {
		return err
	}
	out, err := os.CreateTemp(k.images, ".new-")
	if err != nil {
		return err
	}
	defer os.Remove(out.Name()) //nolint:errcheck // it has another name by then
	sum := i.newHash()
	err = k.read(ctx, i, io.MultiWriter(out, sum))
	if err := errors.Join(err, out.Sync(), out.Close()); err != nil {
		return err
	}
	if got := hex.EncodeToString(sum.Sum(nil)); got != i.digest {
		return provider.Refuse(provider.CodeImageUnknown, fmt.Errorf("%s has %s %s, not %s", i.from.Redacted(), i.algorithm, got, i.digest))
	}
	if err := check(ctx, out.Name()); err != nil {
		return provider.Refuse(provider.CodeImageUnknown, fmt.Errorf("%s: %w", i.from.Redacted(), err))
	}
	return os.Rename(out.Name(), path)
}

// read the image into out.
func (k *kind) read(ctx context.Context, i *image, out io.Writer) error {
	if i.from.Scheme == "file" {
		in, err := os.Open(i.from.Path)
		if err != nil {
			return provider.Refuse(provider.CodeImageUnknown, err)
		}
		defer in.Close() //nolint:errcheck // only read
		_, err = io.Copy(out, in)
		return err
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, i.from.String(), http.NoBody)
	if err != nil {
		return err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close() //nolint:errcheck // only read
	switch {
	case response.StatusCode == http.StatusNotFound || response.StatusCode == http.StatusGone:
		return provider.Refuse(provider.CodeImageUnknown, fmt.Errorf("%s: %s", i.from.Redacted(), response.Status))
	case response.StatusCode != http.StatusOK:
		return fmt.Errorf("%s: %s", i.from.Redacted(), response.Status)
	}
	_, err = io.Copy(out, response.Body)
	return err
}

// check that a file is a disk by itself. One that names others would show them to the guest.
func check(ctx context.Context, path string) error {
	said, err := exec.CommandContext(ctx, "qemu-img", "info", "--output=json", "-f", "qcow2", path).Output() //nolint:gosec // our own file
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
	if err := json.Unmarshal(said, &info); err != nil {
		return fmt.Errorf("qemu-img: %w", err)
	}
	if info.Backing != "" || info.Specific.Data.File != "" {
		return errors.New("the image is not self-contained: it refers to another file")
	}
	return nil
}
