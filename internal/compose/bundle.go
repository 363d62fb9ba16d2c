package compose

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/distribution/reference"
	"k8s.io/apimachinery/pkg/util/sets"

	"socialweb.computer/infra-apiserver/internal/util/printable"
)

// These are the keys of a project's Secret.
const (
	keyArchive  = "project.tar.gz"
	keyRegistry = "registry.json"
	// keyValues has one value per line. The agent masks every line of a Secret in its logs.
	keyValues = "values"
)

const (
	// MaxArchiveBytes leaves room in the Secret for the other keys.
	MaxArchiveBytes = 1<<20 - 64<<10
	manifestFile    = "manifest.json"
)

// Settings are the choices that last from one deploy to the next.
type Settings struct {
	// Pull is a token. A new one makes the guest pin every image again.
	Pull string `json:"pull,omitempty"`
	// Skipped lists the mounts whose contents are not uploaded, as the Compose file names them.
	Skipped []string `json:"skipped,omitempty"`
}

// Bundle is one revision of a project. Its archive contains these files, in which each line has fields
// that are separated by spaces:
//
//	manifest.json     the Settings, the services, the variables, and the values that must not appear in a log
//	guest.sh
//	compose.json      the resolved project
//	name, pull        the project's name, and Settings.Pull
//	services          name, "one-shot" or "server", replicas, image, repository and optionally platform
//	directories       the absolute directories to create
//	mounts            key, digest or "-" without an upload, and path below root
//	files/PATH        the uploads
//	uploads-SERVICE   the keys of the mounts that a service can see
//	targets-SERVICE   the paths at which it mounts something; absent if its image's volumes stay anonymous
type Bundle struct {
	archive []byte
	manifest
}

type manifest struct {
	Settings
	Services []string `json:"services"`
	// Variables names the variables that were set.
	Variables []string `json:"variables,omitempty"`
	Values    []string `json:"values,omitempty"`
}

func digest(content []byte) string { return fmt.Sprintf("%x", sha256.Sum256(content)) }

func lines(name string, items []string) entry {
	var text []byte
	for _, item := range items {
		text = append(append(text, item...), '\n')
	}
	return file(name, 0o600, text)
}

// Revision identifies the bundle.
func (b *Bundle) Revision() string { return digest(b.archive) }

// Mounts reports whether a path, as a Compose file would name it, is uploaded.
func (p *Project) Mounts(written string) bool { return p.uploads[p.uploadPath(written)] != nil }

// Resembles reports whether a bundle looks like an earlier revision of the project, rather than like another application.
func (p *Project) Resembles(b *Bundle) bool {
	kept := sets.New(b.Services...).Intersection(sets.KeySet(p.model.Services)).Len()
	return kept == len(p.model.Services) || 2*kept > len(b.Services)
}

// LostVariables returns the variables that were set for an earlier revision, if none of them is set now. That
// happens in a fresh clone, which has no .env.
func (p *Project) LostVariables(b *Bundle) []string {
	if slices.ContainsFunc(b.Variables, func(name string) bool { return p.variables[name] }) {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(b.Variables), func(name string) bool { _, used := p.variables[name]; return !used })
}

// Bundle reads the mounted files, and packs the project.
func (p *Project) Bundle(s Settings) (*Bundle, error) {
	b := &Bundle{manifest: manifest{Settings: s, Services: p.model.ServiceNames()}}
	b.Values = sets.List(p.values.Clone().Delete(b.Services...).Delete(""))
	b.Variables = slices.DeleteFunc(slices.Sorted(maps.Keys(p.variables)), func(name string) bool { return !p.variables[name] })
	head, err := json.Marshal(b.manifest)
	if err != nil {
		return nil, err
	}
	model, err := encode(p.model)
	if err != nil {
		return nil, err
	}
	uploads, sizes, err := p.readUploads(s.Skipped)
	if err != nil {
		return nil, err
	}
	var archive bytes.Buffer
	zipped := gzip.NewWriter(&archive)
	if err := errors.Join(writeArchive(zipped, slices.Concat([]entry{
		file(manifestFile, 0o600, head), file("guest.sh", 0o700, guestScript), file("compose.json", 0o600, model),
		file("name", 0o600, []byte(p.model.Name)), file("pull", 0o600, []byte(s.Pull)), lines("directories", sets.List(p.directories)),
	}, p.describeServices(), uploads)), zipped.Close()); err != nil {
		return nil, err
	}
	if b.archive = archive.Bytes(); len(b.archive)+len(head) > MaxArchiveBytes {
		return nil, p.tooLarge(sizes)
	}
	return b, nil
}

func mountKey(below string) string { return digest([]byte(below))[:16] }

// readUploads returns the file "mounts" and the uploads, and the size of each upload.
func (p *Project) readUploads(skipped []string) (all []entry, sizes map[string]int64, _ error) {
	var list []string
	var total int64
	sizes = map[string]int64{}
	for _, below := range slices.Sorted(maps.Keys(p.uploads)) {
		sum := "-"
		if !slices.ContainsFunc(skipped, func(written string) bool { return p.uploadPath(written) == below }) {
			entries, size, err := p.read(below)
			if written := p.uploads[below].written; err != nil {
				return nil, nil, fmt.Errorf("%s: %w; to start without the contents of %s, add --skip-mount %s", p.source, err, written, printable.ShellQuote(written))
			}
			if total += size; size > 0 {
				sizes[below] = size
			}
			if len(entries) > 0 && total <= maxUploadBytes {
				hash := sha256.New()
				if err := writeArchive(hash, entries); err != nil {
					return nil, nil, err
				}
				sum, all = hex.EncodeToString(hash.Sum(nil)), append(all, entries...)
			}
		}
		list = append(list, mountKey(below)+" "+sum+" "+below)
	}
	if total > maxUploadBytes {
		return nil, nil, p.tooLarge(sizes)
	}
	return append(all, lines("mounts", list)), sizes, nil
}

func (p *Project) describeServices() (entries []entry) {
	var list []string
	for _, s := range p.services {
		kind := "server"
		if s.oneShot {
			kind = "one-shot"
		}
		list = append(list, fmt.Sprintln(s.name, kind, s.replicas, reference.FamiliarString(s.image), reference.FamiliarName(s.image), s.platform))
		var keys []string
		for _, below := range slices.Sorted(maps.Keys(p.uploads)) {
			if slices.ContainsFunc(s.uploads, func(own string) bool { return within(below, own) }) {
				keys = append(keys, mountKey(below))
			}
		}
		if entries = append(entries, lines("uploads-"+s.name, keys)); s.targets != nil {
			entries = append(entries, lines("targets-"+s.name, s.targets))
		}
	}
	return append(entries, file("services", 0o600, []byte(strings.Join(list, ""))))
}

// Open reads an archive, which may come from a guest.
func Open(archive []byte) (*Bundle, error) {
	b := &Bundle{archive: archive}
	zipped, err := gzip.NewReader(bytes.NewReader(archive))
	if err == nil {
		files := tar.NewReader(io.LimitReader(zipped, MaxArchiveBytes))
		if _, err = files.Next(); err == nil {
			err = json.NewDecoder(files).Decode(&b.manifest)
		}
	}
	if err == nil { // A connection that breaks shortens the archive.
		_, err = io.Copy(io.Discard, io.LimitReader(zipped, 8*maxUploadBytes))
	}
	if err != nil || len(archive) > MaxArchiveBytes {
		return nil, errors.New("the project's archive is damaged")
	}
	return b, nil
}

// FromSecret returns the bundle and the registry credentials in the data of a Secret.
func FromSecret(data map[string][]byte) (*Bundle, Credentials, error) {
	var credentials Credentials
	_ = json.Unmarshal(data[keyRegistry], &credentials) // The key is optional.
	b, err := Open(data[keyArchive])
	return b, credentials, err
}

// Secret returns the data of the project's Secret.
func (b *Bundle) Secret(credentials Credentials) map[string][]byte {
	registry, _ := json.Marshal(credentials) //nolint:errchkjson // it has only strings
	return map[string][]byte{keyArchive: b.archive, keyRegistry: registry, keyValues: lines("", slices.Concat(b.Values, credentials.values())).content}
}

// Values returns the part of a Secret's data that must not appear in output.
func Values(data map[string][]byte) map[string][]byte {
	return map[string][]byte{keyValues: data[keyValues]}
}
