package compose

import (
	"crypto/rand"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	guestproject "socialweb.computer/infra-apiserver/internal/guest/project"
)

func TestMountsThatDoNotFitBecomeTargets(t *testing.T) {
	random := make([]byte, 1<<20)
	_, _ = rand.Read(random) // It never fails.
	for _, content := range []string{string(random), strings.Repeat("x", maxUploadBytes+1)} {
		project := oneService(`volumes: ["./data:/data", "./data/conf:/conf"]`)
		project["data/db"], project["data/conf"] = content, "small"
		_, b, packed := pack(t, project, Options{}, Settings{})
		assert.Equal(t, []guestproject.Target{{Path: "project/data", Nested: []string{"conf"}, MinSize: int64(len(content)), Version: 1}}, b.Transfers.Targets)
		assert.Equal(t, "small", packed["files/project/data/conf"])

		read, _, err := FromSecret(b.Secret(guestproject.Credentials{}))
		require.NoError(t, err)
		_, err = Open(b.archive[:len(b.archive)-1])
		require.Error(t, err)
		delete(project, "data/db")
		p, checkout, _ := pack(t, project, Options{}, read.Settings)
		assert.Equal(t, b.Revision(), checkout.Revision())

		require.NoError(t, p.Skip(&read.Settings, []string{"data/"}))
		skipped, err := p.Bundle(read.Settings)
		require.NoError(t, err)
		assert.Empty(t, skipped.Transfers.Targets)
	}
}

func TestSkippedMountsApplyToAnyCheckout(t *testing.T) {
	project := oneService(`volumes: ["./data:/data", "./db/data:/db", "../dump.sql:/dump.sql"]`)
	project["data/a"], project["db/data/b"], project["../dump.sql"] = "a", "b", "c"
	p, err := load(t, project, Options{})
	require.NoError(t, err)
	var s Settings
	require.NoError(t, p.Skip(&s, []string{filepath.Join(p.model.WorkingDir, "data"), "../dump.sql"}))
	assert.Equal(t, []string{"./data", "../dump.sql"}, s.Skipped)
	assert.True(t, s.Transfers.Placeholders[0].Mode.IsDir())
	assert.True(t, s.Transfers.Placeholders[1].Mode.IsRegular())
	require.NoError(t, p.Skip(&s, []string{"db/data", "data"}))
	assert.Equal(t, []string{"./data", "../dump.sql", "./db/data"}, s.Skipped, "the advice to skip one mount must not upload another")
	require.NoError(t, p.Skip(&s, []string{"data", ""}))
	assert.Equal(t, []string{"./data"}, s.Skipped)
	assert.Len(t, s.Transfers.Placeholders, 1)

	for _, released := range []string{"db/data/", "/home/other/app/db/data", `.\db\data`, `C:\app\db\data`} {
		_, _, packed := pack(t, project, Options{}, Settings{Skipped: []string{released}})
		assert.NotContains(t, packed, "files/project/db/data/b", released)
		assert.Contains(t, packed, "files/project/data/a", released)
	}
}

func TestTheFinderChangesNoRevision(t *testing.T) {
	project := oneService(`volumes: ["./site:/site"]`)
	project["site/index"] = "page"
	_, clean, _ := pack(t, project, Options{}, Settings{})
	project["site/.DS_Store"] = "view"
	_, viewed, _ := pack(t, project, Options{}, Settings{})
	assert.Equal(t, clean.Revision(), viewed.Revision())
}

func TestImportNamesAPlainVolume(t *testing.T) {
	p, err := load(t, files{"compose.yaml": `{services: {web: {image: a, volumes: ["db:/a", "old:/b", "nfs:/c"]}},
 volumes: {db: {}, unused: {}, old: {name: shop_old}, nfs: {driver_opts: {type: nfs}}}}`}, Options{})
	require.NoError(t, err)
	var s Settings
	for _, name := range []string{"db", "shop_old", "old"} {
		_, err := p.Import(&s, name)
		require.NoError(t, err)
	}
	b, err := p.Bundle(s)
	require.NoError(t, err)
	assert.Equal(t, []guestproject.Target{{Volume: "compose_db", VolumeKey: "db", Version: 1}, {Volume: "shop_old", VolumeKey: "old", Version: 1}}, b.Transfers.Targets)
	_, err = p.Import(&s, "unused")
	require.ErrorContains(t, err, "(db, nfs, old)")
	_, err = p.Import(&s, "nfs")
	require.ErrorContains(t, err, "its own driver or options")
}

func TestFlagsNameVolumesAndMounts(t *testing.T) {
	project := files{"data/a": "a", "cache/b": "b", "compose.yaml": `{volumes: {data: {}},
 services: {web: {image: a, volumes: ["data:/var/lib/app", "./data:/data", "./cache:/cache", "/opt/app/data:/state", "/etc/ssl/certs:/certs:ro"]}}}`}
	p, err := load(t, project, Options{})
	require.NoError(t, err)
	s := &Settings{Skipped: []string{"./cache"}}
	for name, want := range map[string]guestproject.Target{
		"data": {Volume: "compose_data", VolumeKey: "data", Version: 1}, "./data/": {Path: "project/data"}, "/opt/app/data/": {Dir: "/opt/app/data", Version: 1},
	} {
		found, err := p.Find(s, name)
		require.NoError(t, err)
		assert.Equal(t, want, found)
	}
	for name, message := range map[string]string{"./cache": "is skipped", "./other": "no service mounts", "/etc/ssl/certs": "is not backed up"} {
		_, err := p.Find(s, name)
		require.ErrorContains(t, err, message)
	}
	target, err := p.Import(s, "/opt/app/data")
	require.NoError(t, err)
	assert.Subset(t, p.DataNames(&target), []string{"data", "state"})
	b, err := p.Bundle(*s)
	require.NoError(t, err)
	assert.Equal(t, []guestproject.Target{target}, b.Transfers.Targets)
}

func TestAbsoluteMountAroundOtherDataCannotBeNamed(t *testing.T) {
	p, err := load(t, files{"compose.yaml": `{services: {web: {image: a, volumes: ["/opt/app:/a", "/opt/app/uploads:/b", "/srv:/c"]}}}`}, Options{})
	require.NoError(t, err)
	for name, inner := range map[string]string{"/opt/app": "/opt/app/uploads", "/srv": "/srv/compose"} {
		_, err = p.Find(&Settings{}, name)
		require.ErrorContains(t, err, "contains "+inner)
	}
	_, err = p.Find(&Settings{}, "/opt/app/uploads")
	require.NoError(t, err)
}

func TestBundleKnowsWhichFilesItsMountsLose(t *testing.T) {
	project := oneService(`volumes: ["./conf:/conf", "./conf/inner:/inner", "./gone:/gone"]`)
	project["conf/a"], project["conf/tls/key"], project["conf/inner/b"], project["gone/c"] = "a", "key", "b", "c"
	_, before, _ := pack(t, project, Options{}, Settings{})
	delete(project, "conf/tls/key")
	delete(project, "gone/c")
	_, after, _ := pack(t, project, Options{}, Settings{})
	assert.Equal(t, []guestproject.Deletion{{Mount: "project/conf", Names: [][]byte{[]byte("tls/key")}, Count: 1}}, after.Deletions(before))
}

func TestReadOnlyMountIsBackedUpUnlessItBelongsToTheSystem(t *testing.T) {
	p, err := load(t, oneService(`volumes: ["/mnt/music:/a:ro", {type: bind, source: /opt/site, target: /b, read_only: true},
 "/etc/localtime:/c:ro", "/etc/ssl:/d:ro", "/var/cache/apt:/e:ro", "/:/f:ro", "/proc:/g:ro", "/usr/share/zoneinfo:/h:ro"]`), Options{})
	require.NoError(t, err)
	assert.Equal(t, []string{root, dockerVolumes, "/mnt/music", "/opt/site"}, p.DataPaths(nil))
}

func TestSmallMountThatNoBackupHoldsIsRefused(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("Other systems cannot create such a long path.")
	}
	p, err := load(t, mountOf("./data:/data", "data/"+strings.Repeat("d/", 600)+"file"), Options{})
	require.NoError(t, err)
	_, err = p.Bundle(Settings{})
	require.ErrorContains(t, err, "levels of directories")
}
