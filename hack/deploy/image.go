package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"socialweb.computer/infra-apiserver/hack/deploy/image"
)

// buildImage builds the binaries for each platform, and the image that contains them.
func buildImage(ctx context.Context, args []string) error {
	flags := flag.NewFlagSet("deploy image", flag.ContinueOnError)
	module := flags.String("module", ".", "directory of the server's module")
	out := flags.String("out", "dist/image", "output directory for the OCI layout")
	ldflags := flags.String("ldflags", "-s -w", "go build's -ldflags")
	version := flags.String("version", "v0.0.0", "version of the image, and its name in the layout")
	revision := flags.String("revision", "unknown", "commit that the image was built from")
	created := flags.Int64("created", 0, "creation time of the image, in seconds since 1970")
	programs := flags.String("programs", "", "directory of prebuilt binaries for a single architecture; if empty, they are built")
	architectures := flags.String("arch", "amd64,arm64", "architectures to build the image for")
	if err := flags.Parse(args); err != nil {
		return err
	}
	o := image.Options{Programs: map[string]string{}, Version: *version, Revision: *revision, Created: time.Unix(*created, 0).UTC()}
	var err error
	if o.Licenses, err = licenses(ctx, *module); err != nil {
		return err
	}
	if *programs != "" {
		o.Programs[*architectures] = *programs
		return write(*out, o)
	}
	dir, err := os.MkdirTemp("", "infra-apiserver-image-")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(dir) }() // leftover files are harmless
	for arch := range strings.SplitSeq(*architectures, ",") {
		fmt.Fprintf(os.Stderr, "building for linux/%s; the first build also compiles all dependencies\n", arch)
		o.Programs[arch] = filepath.Join(dir, arch)
		if err := build(ctx, *module, arch, *ldflags, o.Programs[arch]+"/", packages()...); err != nil {
			return err
		}
		agent, other := image.ForeignAgent(arch)
		if err := build(ctx, *module, other, "-s -w", filepath.Join(o.Programs[arch], agent), "./cmd/infra-guest"); err != nil {
			return err
		}
	}
	return write(*out, o)
}

// build compiles programs for Linux. -trimpath removes local paths, so that every machine builds identical binaries.
func build(ctx context.Context, module, arch, ldflags, out string, packages ...string) error {
	//nolint:gosec // the user who runs the build supplies the flags
	cmd := exec.CommandContext(ctx, "go", append([]string{"build", "-trimpath", "-buildvcs=false", "-ldflags", ldflags, "-o", out}, packages...)...)
	cmd.Dir, cmd.Stdout, cmd.Stderr = module, os.Stdout, os.Stderr
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0", "GOOS=linux", "GOARCH="+arch, "GOAMD64=v1", "GOARM64=v8.0", "GOFLAGS=")
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("programs for %s: %w", arch, err)
	}
	return nil
}

// licenses returns the license of the module, followed by those of the programs' dependencies.
func licenses(ctx context.Context, module string) ([]byte, error) {
	own, err := os.ReadFile(filepath.Join(module, "LICENSE"))
	if err != nil {
		return nil, err
	}
	cmd := exec.CommandContext(ctx, "hack/licenses.sh", packages()...) //nolint:gosec // the packages are constant
	cmd.Dir, cmd.Stderr = module, os.Stderr
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0", "GOOS=linux")
	dependencies, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("licenses of the dependencies: %w", err)
	}
	return append(own, dependencies...), nil
}

// write writes the image to a directory, and prints its name and digest.
func write(out string, o image.Options) error {
	digest, err := image.Write(out, o)
	if err != nil {
		return err
	}
	fmt.Printf("%s:%s@%s\n", out, o.Version, digest)
	return nil
}

// packages returns the Go packages of the image's programs.
func packages() []string {
	out := make([]string, len(image.Programs))
	for i, name := range image.Programs {
		out[i] = "./cmd/" + name
	}
	return out
}
