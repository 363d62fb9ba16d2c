package compose

import (
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/guest/project"
)

func TestAttributesReachTheGuestOrAreRefused(t *testing.T) {
	for attributes, want := range map[string]string{
		"ulimits: {core: 0}":                  `{"core": {"soft": 0, "hard": 0}}`,
		"memswap_limit: -1":                   `-1`,
		"mem_swappiness: 10":                  `10`,
		"logging: {driver: json-file}":        `{"driver": "json-file", "options": {"max-size": "10m", "max-file": "3"}}`,
		`logging: {options: {max-file: "1"}}`: `{"options": {"max-file": "1", "compress": "false"}}`,
		"logging: {driver: journald}":         `{"driver": "journald"}`,
	} {
		_, _, packed := pack(t, oneService(attributes), Options{}, Settings{})
		name, _, _ := strings.Cut(attributes, ":")
		assert.JSONEq(t, want, field(t, packed, "services", "web", name), attributes)
	}
	for attributes, name := range map[string]string{
		`umask: "0022"`: "services.web.umask",
		"networks: {default: {driver_opts: {a: b}}}":                      "services.web.networks.default.driver_opts",
		"volumes: [{type: volume, target: /a, volume: {labels: {a: b}}}]": "services.web.volumes.volume.labels",
		"}\nnetworks: {default: {enable_ipv4: false}":                     "networks.default.enable_ipv4",
	} {
		_, err := load(t, oneService(attributes), Options{})
		assert.ErrorContains(t, err, "does not know "+name+":")
	}
}

func TestSecretsKeepTheirAccessAndTheirPlace(t *testing.T) {
	t.Setenv("TOKEN", "value")
	p, _, packed := pack(t, oneService(`secrets: [{source: token, uid: "70", mode: 0400}, cert]}
secrets: {token: {environment: TOKEN}, cert: {file: /etc/cert.pem}`), Options{}, Settings{})
	assert.JSONEq(t, `[{"source": "token.web", "target": "/run/secrets/token"}, {"source": "cert", "target": "/run/secrets/cert"}]`,
		field(t, packed, "services", "web", "secrets"))
	assert.JSONEq(t, `"/etc/cert.pem"`, field(t, packed, "secrets", "cert", "file"))
	header := p.uploads["inline/secret-token.web"].inline.header
	assert.Equal(t, []int64{70, 0o400}, []int64{int64(header.Uid), header.Mode})
}

func TestWarningsOfWhatAGuestCannotDo(t *testing.T) {
	for attributes, want := range map[string]string{
		`ports: ["25:25"]`:            "cannot reach it by SMTP",
		`ports: ["80:80", "443:443"]`: "cannot obtain its own certificates",
		"networks: [shared]}\nnetworks: {shared: {external: true}":                           "external network shared .* other projects",
		"stop_grace_period: 70s, depends_on: [db]}\n  db: {image: db, stop_grace_period: 1m": "can take 2m10s to stop",
		"stop_grace_period: 2m}\n  db: {image: db, stop_grace_period: 2m":                    "^$",
	} {
		p, err := load(t, oneService(attributes), Options{})
		require.NoError(t, err)
		assert.Regexp(t, want, strings.Join(p.Warnings, "\n"))
	}
}

func TestProfilesAreRemembered(t *testing.T) {
	file := oneService("}\n  job: {image: job, profiles: [jobs]")
	_, first, _ := pack(t, file, Options{Profiles: []string{"jobs"}}, Settings{})
	released, err := Open(first.archive)
	require.NoError(t, err)
	released.Format, released.Profiles = 0, nil
	for _, deployed := range []*Bundle{first, released} {
		o := Options{Deployed: func(string) (*Bundle, error) { return deployed, nil }}
		_, b, _ := pack(t, file, o, Settings{})
		assert.Equal(t, first.Revision(), b.Revision())
		_, b, _ = pack(t, oneService("depends_on: [job]}\n  job: {image: job, profiles: [jobs]"), o, Settings{})
		assert.Equal(t, []string{"jobs"}, b.Profiles)
		_, b, _ = pack(t, oneService(""), o, Settings{})
		assert.Empty(t, b.Profiles)
		o.Profiles = []string{""}
		_, b, _ = pack(t, file, o, Settings{})
		assert.Empty(t, b.Profiles)

		without, err := Open(b.archive)
		require.NoError(t, err)
		without.Format = deployed.Format
		_, b, _ = pack(t, file, Options{Deployed: func(string) (*Bundle, error) { return without, nil }}, Settings{})
		assert.Empty(t, b.Profiles)
	}
	_, err = load(t, file, Options{Profiles: []string{"jbos"}})
	assert.ErrorContains(t, err, `no service has the profile "jbos": use one of [jobs]`)
}

func TestStoredProjectCanAskForNewPins(t *testing.T) {
	file := withMounts(wholeProject)
	_, stored, _ := pack(t, file, Options{}, Settings{})
	_, want, _ := pack(t, file, Options{}, Settings{Pull: "token"})
	opened, err := Open(stored.archive)
	require.NoError(t, err)
	pulled, err := opened.WithPull("token")
	require.NoError(t, err)
	assert.Equal(t, want.Revision(), pulled.Revision())
}

func TestOnlyTheProjectsPasswordsAreSent(t *testing.T) {
	p, b, _ := pack(t, oneService(""), Options{}, Settings{})
	const hub = `"https://index.docker.io/v1/": {"auth": "YTpodWItcGFzc3dvcmQ="}`
	const token = `"https://index.docker.io/v1/access-token": {"auth": "dG9rZW4="}`
	helper := "#!/bin/sh\ngrep -q index.docker.io && echo '{\"Username\": \"a\", \"Secret\": \"hub-password\"}'"
	name := "docker-credential-test"
	if runtime.GOOS == "windows" {
		name += ".bat"
		helper = `@echo {"Username": "a", "Secret": "hub-password"}` + "\r\n"
	}
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(helper), 0o700))
	t.Setenv("PATH", dir+string(os.PathListSeparator)+os.Getenv("PATH"))
	for _, config := range []string{
		`{"auths": {` + hub + `, ` + token + `, "example.com": {"password": "other"}}}`,
		`{"auths": {"https://index.docker.io/v1/": {}}, "credsStore": "test"}`,
		`{"credsStore": "absent", "credHelpers": {"docker.io": "test"}}`,
	} {
		credentials, err := p.Credentials(t.Context(), []byte(config))
		require.NoError(t, err)
		secret := b.Secret(credentials)
		assert.JSONEq(t, `{"auths": {`+hub+`}}`, string(secret[project.KeyRegistry]))
		assert.Contains(t, string(secret[keyValues]), "\nhub-password\n")
	}
	_, err := p.Credentials(t.Context(), []byte(`{"credsStore": "absent"}`))
	require.ErrorContains(t, err, "docker-credential-absent has no answer for docker.io")

	_, stored, _ := FromSecret(map[string][]byte{project.KeyRegistry: []byte(`{"auths": {` + hub + `, ` + token + `}}`)})
	assert.Len(t, stored.Auths, 1)
	assert.NotNil(t, b.Secret(project.Credentials{})[keyValues], "kubectl apply refuses null")
}
