package image

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/types"
)

// User is the user and group ID of the container's process. It matches the ID that the Kubernetes
// Deployment requires.
const User = 65532

// Programs lists the binaries in the image's root directory. The first binary is the entrypoint.
// The binaries share one image, so that an installation pins one digest and runs only versions that
// were tested together.
var Programs = []string{"infra-apiserver", "infra-controller", "infra-guest"}

// ForeignAgent returns the name and the architecture of the agent that the controller installs in guests of the other
// architecture. The image has it if the directory of the programs does.
func ForeignAgent(arch string) (name, other string) {
	if other = "amd64"; arch == other {
		other = "arm64"
	}
	return "infra-guest-" + other, other
}

// VirtualWorkspaces is the name of a symbolic link to the first program. The kcp operator runs
// /virtual-workspaces in the image that a VirtualWorkspace specifies.
const VirtualWorkspaces = "virtual-workspaces"

// Options describes the image to build.
type Options struct {
	// Programs maps each architecture (amd64, arm64) to the directory that contains its static
	// Linux binaries.
	Programs map[string]string
	// Licenses is the text of /LICENSE: the licenses of the programs and of their dependencies.
	Licenses []byte
	// Version and Revision identify the build. Created is the timestamp of the image and of all its
	// files.
	Version, Revision string
	Created           time.Time
}

// Write writes the multi-platform image to a directory as an OCI layout, and returns its digest. It
// replaces the directory's contents.
func Write(dir string, o Options) (v1.Hash, error) {
	index, err := Index(o)
	if err != nil {
		return v1.Hash{}, err
	}
	if err := os.RemoveAll(dir); err != nil {
		return v1.Hash{}, fmt.Errorf("image: %w", err)
	}
	if err := os.MkdirAll(filepath.Dir(dir), 0o755); err != nil { //nolint:gosec // an image is no secret
		return v1.Hash{}, fmt.Errorf("image: %w", err)
	}
	path, err := layout.Write(dir, empty.Index)
	if err != nil {
		return v1.Hash{}, fmt.Errorf("image: %w", err)
	}
	// Tools use this name to select an image when they copy it from a layout.
	if err := path.AppendIndex(index, layout.WithAnnotations(map[string]string{refName: o.Version})); err != nil {
		return v1.Hash{}, fmt.Errorf("image: %w", err)
	}
	digest, err := index.Digest()
	if err != nil {
		return v1.Hash{}, fmt.Errorf("image: %w", err)
	}
	return digest, nil
}

// refName is the annotation that names an image within a layout.
const refName = "org.opencontainers.image.ref.name"

// Index returns the multi-platform image.
func Index(o Options) (v1.ImageIndex, error) {
	index := mutate.IndexMediaType(empty.Index, types.OCIImageIndex)
	if len(o.Programs) == 0 {
		return nil, errors.New("image: no programs")
	}
	for _, arch := range slices.Sorted(maps.Keys(o.Programs)) {
		dir := o.Programs[arch]
		platform := v1.Platform{OS: "linux", Architecture: arch}
		img, err := build(dir, platform, o)
		if err != nil {
			return nil, fmt.Errorf("image for %s: %w", arch, err)
		}
		index = mutate.AppendManifests(index, mutate.IndexAddendum{Add: img, Descriptor: v1.Descriptor{Platform: &platform}})
	}
	annotated, ok := mutate.Annotations(index, o.labels()).(v1.ImageIndex)
	if !ok {
		return nil, fmt.Errorf("image: %T is not an index", index)
	}
	return annotated, nil
}

// layer describes a layer that has not been built yet.
type layer struct {
	of    string
	files []file
}

// layers returns the layers of one platform's image. The system files, which rarely change, come
// first, followed by one layer for each program.
func layers(dir, arch string, licenses []byte) ([]layer, error) {
	authorities, err := authorities()
	if err != nil {
		return nil, err
	}
	out := []layer{{"users, authorities and licenses", append(system(authorities), file{name: "LICENSE", mode: 0o644, content: licenses})}}
	for _, name := range Programs {
		binary, err := os.ReadFile(filepath.Join(dir, name))
		if err != nil {
			return nil, err
		}
		if err := checkProgram(bytes.NewReader(binary), arch); err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
		files := []file{{name: name, mode: 0o755, content: binary}}
		if name == Programs[0] {
			files = append(files, file{name: VirtualWorkspaces, mode: 0o755, link: name})
		}
		out = append(out, layer{name, files})
	}
	name, other := ForeignAgent(arch)
	binary, err := os.ReadFile(filepath.Join(dir, name))
	if errors.Is(err, os.ErrNotExist) {
		return out, nil
	} else if err != nil {
		return nil, err
	}
	if err := checkProgram(bytes.NewReader(binary), other); err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return append(out, layer{name, []file{{name: name, mode: 0o755, content: binary}}}), nil
}

// build makes the image of one platform.
func build(dir string, platform v1.Platform, o Options) (v1.Image, error) {
	all, err := layers(dir, platform.Architecture, o.Licenses)
	if err != nil {
		return nil, err
	}
	img := mutate.ConfigMediaType(mutate.MediaType(empty.Image, types.OCIManifestSchema1), types.OCIConfigJSON)
	for _, l := range all {
		made, err := newLayer(l.files, o.Created)
		if err != nil {
			return nil, fmt.Errorf("layer of %s: %w", l.of, err)
		}
		if img, err = mutate.Append(img, mutate.Addendum{
			Layer: made, MediaType: types.OCILayer,
			History: v1.History{Created: v1.Time{Time: o.Created}, CreatedBy: l.of},
		}); err != nil {
			return nil, err
		}
	}
	img, err = mutate.ConfigFile(img, o.config(img, platform))
	if err != nil {
		return nil, err
	}
	annotated, ok := mutate.Annotations(img, o.labels()).(v1.Image)
	if !ok {
		return nil, fmt.Errorf("%T is not an image", img)
	}
	return annotated, nil
}
