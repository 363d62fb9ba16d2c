package compose

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/distribution/reference"
	"k8s.io/apimachinery/pkg/util/sets"

	"socialweb.computer/infra-apiserver/internal/guest/project"
)

// keyValues is the key of a Secret that has one value per line. The agent masks every line of a Secret in its logs.
const keyValues = "values"

const (
	// MaxArchiveBytes leaves room in the Secret for the other keys.
	MaxArchiveBytes = 1<<20 - 64<<10
	// maxUnpackedBytes limits an archive that is read.
	maxUnpackedBytes = 8 * maxUploadBytes

	manifestFile, scriptFile, pullFile, servicesFile = "manifest.json", "guest.sh", "pull", "services"
	// format is 0 in a manifest that has neither profiles nor Filled.
	format = 1
)

// Settings are the choices that last from one deploy to the next.
type Settings struct {
	// Pull is a token. A new one from project.NewPullToken makes the guest pin images again.
	Pull string `json:"pull,omitempty"`
	// Skipped lists the mounts whose contents are not uploaded, as the Compose file names them.
	Skipped []string `json:"skipped,omitempty"`
	// Transfers has its own file, because a released plugin rewrites the manifest in a pull. A mount stays a target once it is one,
	// so a checkout that lacks its files does not make it small.
	Transfers project.Transfers `json:"-"`
}

// Bundle is one revision of a project. Its archive contains these files, in which each line has fields
// that are separated by spaces:
//
//	manifest.json     the Settings, the services, the variables, and the values that must not appear in a log
//	guest.sh          the script that data.prepare installs
//	compose.json      the resolved project
//	name, pull        the project's name, and Settings.Pull
//	services          name, "one-shot" or "server", replicas, image, repository and optionally platform
//	directories       the absolute directories to create
//	mounts            key, digest or "-" without an upload, and path below root
//	files/PATH        the uploads
//	transfers.json    Settings.Transfers, unless they are empty
//	uploads-SERVICE   the keys of the mounts that a service can see
//	targets-SERVICE   the paths at which it mounts something; absent if it has several containers or volumes_from
type Bundle struct {
	archive []byte
	// running has the services of the active profiles, if Open has read the archive.
	running []string
	// pulled has those of them that are not built.
	pulled []string
	// programs has the name of each pulled service's image, without its registry and its tag.
	programs map[string]string
	// WithACL names the uploaded files whose access control lists the archive lacks. Only Project.Bundle sets it.
	WithACL []string
	manifest
}

type manifest struct {
	Settings
	Format    int      `json:"format,omitempty"`
	Services  []string `json:"services"`
	Profiles  []string `json:"profiles,omitempty"`
	BuildsAll bool     `json:"buildsAll,omitempty"`
	// Variables names the variables that were set, and Filled those of them that were not empty.
	Variables []string `json:"variables,omitempty"`
	Filled    []string `json:"filled,omitempty"`
	Values    []string `json:"values,omitempty"`
	// EnvFiles names the variables in each env_file, by the service and the file's path below root.
	EnvFiles map[string]map[string][]string `json:"envFiles,omitempty"`
	// Committed names the file in the Git repository that has the value of a variable, by the scope and the variable.
	Committed map[string]map[string]string `json:"committed,omitempty"`
	// BuiltPrograms has the names that the Compose file gives to built images, and the digests of their Dockerfiles.
	BuiltPrograms []string `json:"builtPrograms,omitempty"`
	// Origin is the path of the Compose file in its Git repository, if the project has had its name from a directory.
	Origin string `json:"origin,omitempty"`
}

func lines(name string, items []string) entry {
	text := []byte{} // A Secret cannot have the value null.
	for _, item := range items {
		text = append(append(text, item...), '\n')
	}
	return file(name, 0o600, text)
}

// Revision identifies the bundle.
func (b *Bundle) Revision() string { return project.Digest(b.archive) }

// Bundle reads the mounted files, and packs the project. The largest mounts become targets until the rest fits into a Secret.
func (p *Project) Bundle(s Settings) (*Bundle, error) {
	b := &Bundle{manifest: manifest{Format: format, Services: p.model.ServiceNames(), Profiles: p.profiles, BuildsAll: p.buildsAll}}
	b.EnvFiles, b.BuiltPrograms, b.Origin = p.envFiles, sets.List(p.builtPrograms), p.rememberedOrigin()
	b.Committed = p.committedValues()
	b.Values = sets.List(p.values.Clone().Delete(b.Services...).Delete(""))
	for _, name := range slices.Sorted(maps.Keys(p.variables)) {
		if value := p.variables[name]; value != nil {
			if b.Variables = append(b.Variables, name); *value != "" {
				b.Filled = append(b.Filled, name)
			}
		}
	}
	b.Settings = p.applicable(s)
	listings, err := p.listUploads(&b.Settings)
	if err != nil {
		return nil, err
	}
	for {
		fits, err := p.pack(b, listings)
		if err != nil || fits {
			b.WithACL = filesWithACL(listings)
			return b, err
		}
		if len(listings) == 0 {
			return nil, fmt.Errorf("%s: the project does not fit into a Secret, which holds 1 MiB: shorten its environment", p.source)
		}
		b.Transfers.Targets = append(b.Transfers.Targets, listings[0].Target)
		listings = listings[1:]
	}
}

// pack sets the archive of a bundle with some mounts, and reports whether it fits into a Secret.
func (p *Project) pack(b *Bundle, listings []*listing) (fits bool, _ error) {
	var size int64
	for _, l := range listings {
		size += l.packedSize
	}
	if size > maxUploadBytes {
		return false, nil
	}
	head, err := json.Marshal(b.manifest)
	if err != nil {
		return false, err
	}
	model, err := encode(p.model)
	if err != nil {
		return false, err
	}
	uploads, err := p.readUploads(listings)
	if err != nil {
		return false, err
	}
	b.archive, err = compress(slices.Concat([]entry{
		file(manifestFile, 0o600, head), file(scriptFile, 0o700, guestScript), file("compose.json", 0o600, model),
		file("name", 0o600, []byte(p.model.Name)), file(pullFile, 0o600, []byte(b.Pull)), lines("directories", sets.List(p.directories)),
	}, p.describeServices(), uploads, describeTransfers(b.Transfers)))
	return len(b.archive)+len(head) <= MaxArchiveBytes, err
}

func compress(entries []entry) ([]byte, error) {
	var archive bytes.Buffer
	zipped := gzip.NewWriter(&archive)
	if err := writeArchive(zipped, entries); err != nil {
		return nil, err
	}
	err := zipped.Close()
	return archive.Bytes(), err
}

// Builds reports whether a service of an opened bundle runs a built image.
func (b *Bundle) Builds() bool { return len(b.pulled) < len(b.running) }

// WithPull returns the same project with another value of Settings.Pull, and with this release's script.
func (b *Bundle) WithPull(token string) (*Bundle, error) {
	changed := &Bundle{manifest: b.manifest}
	changed.Pull = token
	head, err := json.Marshal(changed.manifest)
	if err != nil {
		return nil, err
	}
	entries, err := b.entries()
	if err != nil {
		return nil, err
	}
	for i := range entries {
		h := &entries[i].header
		if content, found := map[string][]byte{manifestFile: head, scriptFile: guestScript, pullFile: []byte(token)}[h.Name]; found {
			entries[i] = file(h.Name, h.Mode, content)
		}
	}
	changed.archive, err = compress(entries)
	return changed, err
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
			if slices.ContainsFunc(s.uploads, func(own string) bool { return project.Within(below, own) }) {
				keys = append(keys, mountKey(below))
			}
		}
		if entries = append(entries, lines("uploads-"+s.name, keys)); s.targets != nil {
			entries = append(entries, lines("targets-"+s.name, s.targets))
		}
	}
	return append(entries, file(servicesFile, 0o600, []byte(strings.Join(list, ""))))
}

// Open reads an archive, which may come from a guest.
func Open(archive []byte) (*Bundle, error) {
	b := &Bundle{archive: archive, programs: map[string]string{}}
	damaged := errors.New("the project's archive is damaged")
	entries, err := b.entries()
	if err != nil || len(entries) == 0 || json.Unmarshal(entries[0].content, &b.manifest) != nil {
		return nil, damaged
	}
	for i := range entries {
		if entries[i].header.Name == project.TransfersFile && json.Unmarshal(entries[i].content, &b.Transfers) != nil {
			return nil, damaged
		}
	}
	if i := slices.IndexFunc(entries, func(e entry) bool { return e.header.Name == servicesFile }); i >= 0 {
		for line := range strings.Lines(string(entries[i].content)) {
			name, _, _ := strings.Cut(line, " ")
			if b.running = append(b.running, name); !strings.Contains(line, " "+project.BuiltRepository+" ") {
				b.pulled = append(b.pulled, name)
				if fields := strings.Fields(line); len(fields) > 4 {
					b.programs[name] = path.Base(fields[4])
				}
			}
		}
	}
	return b, nil
}

func (b *Bundle) entries() (entries []entry, _ error) {
	if len(b.archive) > MaxArchiveBytes {
		return nil, errors.New("the archive is too large")
	}
	zipped, err := gzip.NewReader(bytes.NewReader(b.archive))
	if err != nil {
		return nil, err
	}
	unpacked := io.LimitReader(zipped, maxUnpackedBytes)
	for files := tar.NewReader(unpacked); ; {
		header, err := files.Next()
		if errors.Is(err, io.EOF) {
			_, err = io.Copy(io.Discard, unpacked) // The checksum shows whether a broken connection has shortened the archive.
			return entries, err
		} else if err != nil {
			return nil, err
		}
		content, err := io.ReadAll(io.LimitReader(files, maxUploadBytes))
		if err != nil {
			return nil, err
		}
		header.Format = tar.FormatUnknown
		entries = append(entries, entry{*header, content})
	}
}

// FromSecret returns the bundle and the registry credentials in the data of a Secret.
func FromSecret(data map[string][]byte) (*Bundle, project.Credentials, error) {
	var credentials project.Credentials
	_ = json.Unmarshal(data[project.KeyRegistry], &credentials) // The key is optional.
	// An earlier release has also stored the tokens of Docker's account.
	maps.DeleteFunc(credentials.Auths, func(key string, _ project.Login) bool { return project.RegistryOf(key) == "" })
	b, err := Open(data[project.KeyArchive])
	return b, credentials, err
}

// Secret returns the data of the project's Secret.
func (b *Bundle) Secret(credentials project.Credentials) map[string][]byte {
	registry, _ := json.Marshal(credentials) //nolint:errchkjson // it has only strings
	values := lines("", slices.Concat(b.Values, secretValues(credentials))).content
	return map[string][]byte{project.KeyArchive: b.archive, project.KeyRegistry: registry, keyValues: values}
}

// CompleteSecret returns the data of a project's Secret, given a part of it that has the archive.
func CompleteSecret(part map[string][]byte) (map[string][]byte, error) {
	b, credentials, err := FromSecret(part)
	if err != nil {
		return nil, err
	}
	return b.Secret(credentials), nil
}

// Values returns the part of a Secret's data that must not appear in output.
func Values(data map[string][]byte) map[string][]byte {
	return map[string][]byte{keyValues: data[keyValues]}
}
