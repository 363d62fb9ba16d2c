//go:build linux

package runner

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/client/checkout"
	"socialweb.computer/infra-apiserver/internal/client/filecopy"
	"socialweb.computer/infra-apiserver/internal/client/rollout"
	"socialweb.computer/infra-apiserver/internal/compose"
	"socialweb.computer/infra-apiserver/internal/compose/statedir"
	"socialweb.computer/infra-apiserver/internal/guest/project"
)

// pipeline deploys a real Compose project from a real repository with the plugin's own code, and has no terminal.
type pipeline struct {
	*laptop
	// git is the directory .git of every checkout.
	git string
	// watchFor is the value of --rollback-on-failure.
	watchFor time.Duration
}

func newPipeline(t *testing.T) *pipeline {
	p := &pipeline{laptop: &laptop{pluginModel: &pluginModel{guestModel: newGuest(t), before: func() {}}, onReport: func(string) {}}, git: memoryDir(t)}
	require.NoError(t, exec.Command("git", "init", "--quiet", "--template=", p.git).Run())
	p.push("cache:1")
	p.push("proxy:1")
	return p
}

// checkOut replaces the checkout with a fresh one. A name that ends with a slash is a directory.
func (p *pipeline) checkOut(files map[string]string) {
	require.NoError(p.t, os.RemoveAll(p.dir))
	p.dir = memoryDir(p.t)
	require.NoError(p.t, os.Symlink(p.git+"/.git", p.dir+"/.git"))
	for name, content := range files {
		if strings.HasSuffix(name, "/") {
			require.NoError(p.t, os.MkdirAll(filepath.Join(p.dir, name), 0o700))
		} else {
			p.put(filepath.Join(p.dir, name), content)
		}
	}
}

// tryToDeploy deploys the checkout. With dryRun, it only previews.
func (p *pipeline) tryToDeploy(flags checkout.Instructions, dryRun bool) error {
	ctx := p.t.Context()
	defer p.begin(rollout.Options{Kind: project.Deploy, Watch: p.watchFor})()
	p.history, p.rollout.Files = nil, filecopy.Copy{User: p.laptop}
	c := &checkout.Checkout{Instructions: flags, Files: &p.rollout.Files}
	c.Deployed, _ = compose.Open(p.rollout.Deployed.Archive) // A new project has none.
	c.Exists = c.Deployed != nil
	var err error
	c.Project, err = compose.Load(ctx, compose.Options{
		Name: "shop", Files: []string{p.dir + "/compose.yaml"}, Deployed: func(string) (*compose.Bundle, error) { return c.Deployed, nil },
	})
	require.NoError(p.t, err)
	bundle, err := c.Pack(ctx, func(ctx context.Context) error { return p.rollout.PlanFiles(ctx, dryRun) })
	if err != nil {
		return err
	}
	pulling, err := c.ApplyPullPolicies(bundle)
	require.NoError(p.t, err)
	if pulling != nil {
		p.rollout.WithoutPull, bundle = project.SecretOf(bundle.Secret(project.Credentials{})).ID(), pulling
	}
	p.onReview = func(plan *project.Plan) error { return c.Review(ctx, plan) }
	switch p.rollout.Wanted = project.SecretOf(bundle.Secret(project.Credentials{})); {
	case dryRun:
		return p.rollout.Preview(ctx)
	case !c.Exists:
		p.deliver(p.rollout.Wanted)
		return p.rollout.Start(ctx, p.rollout.Files.Pending())
	}
	_, err = p.run(p.rollout.Wanted)
	return err
}

func (p *pipeline) requireDeployed(flags checkout.Instructions) {
	p.t.Helper()
	require.NoError(p.t, p.tryToDeploy(flags, false), p.output.String())
}

// requireRefused checks that both a dry run and a deploy fail with a remedy, and change nothing.
func (p *pipeline) requireRefused(remedy string) {
	p.t.Helper()
	revision := func() string { return project.Digest([]byte(statedir.Text(p.secrets(project.KeyArchive)))) }
	before := revision()
	for _, dryRun := range []bool{true, false} {
		require.ErrorContains(p.t, p.tryToDeploy(checkout.Instructions{}, dryRun), remedy)
		require.Empty(p.t, p.history)
	}
	require.Equal(p.t, before, revision())
}

func (p *pipeline) mounted(name string) string { return p.Path(project.Root, "project", name) }

// withServices returns a checkout. Its arguments are YAML, and the further ones are pairs of a file's name and its content.
func withServices(services, volumes string, more ...string) map[string]string {
	files := map[string]string{"compose.yaml": fmt.Sprintf("{services: {%s}, volumes: {%s}}", services, volumes)}
	for pair := range slices.Chunk(more, 2) {
		files[pair[0]] = pair[1]
	}
	return files
}

func accepting(risk checkout.Risk, name string) checkout.Instructions {
	return checkout.Instructions{Accepted: checkout.Accepted{risk: {name}}}
}

func TestServiceDoesNotStartWithoutItsData(t *testing.T) {
	t.Parallel()
	mounting := func(name, image, volume string) string {
		return fmt.Sprintf(`%s: {image: "%s:1", volumes: ["%s:/data"]}`, name, image, volume)
	}
	const others = `, web: {image: "proxy:1"}`
	for name, row := range map[string]struct{ services, refused string }{
		"the volume is renamed":          {mounting("store", "app", "new"), "store"},
		"the volume becomes a path":      {mounting("store", "app", "./data"), "store"},
		"the service drops the volume":   {`store: {image: "app:1"}`, "store"},
		"both are renamed":               {mounting("database", "app", "new"), "database"},
		"only a sidecar keeps it":        {mounting("store", "app", "new") + ", " + mounting("dump", "cache", "old"), "store"},
		"the service is renamed":         {mounting("database", "app", "old"), ""},
		"another program replaces it":    {mounting("queue", "cache", "new"), ""},
		"the service leaves it to other": {`store: {image: "app:1"}, ` + mounting("worker", "app", "old"), ""},
		"the service mounts both":        {`store: {image: "app:1", volumes: ["new:/data", "old:/old"]}`, ""},
	} {
		t.Run(name, func(t *testing.T) {
			p := newPipeline(t)
			p.checkOut(withServices(mounting("store", "app", "old")+others, "old: {}"))
			p.requireDeployed(checkout.Instructions{})
			p.put(p.Path("/volumes/compose_old/rows"), "data")
			p.checkOut(withServices(row.services+others, "old: {}, new: {}"))
			if row.refused != "" {
				p.requireRefused("--accept 'empty-service=" + row.refused + "'")
			}
			p.requireDeployed(accepting(checkout.EmptyService, row.refused))

			p.put(p.Path("/volumes/compose_new/rows"), "data")
			_, err := p.rollBack()
			require.NoError(t, err)
		})
	}
}

func TestNeitherANestedVolumeNorAReadOnlyMountHidesARename(t *testing.T) {
	t.Parallel()
	for _, mounts := range []string{`"%s:/data", "logs:/data/logs"`, `"%s:/data:ro"`} {
		p := newPipeline(t)
		checkOut := func(volume string) {
			p.checkOut(withServices(fmt.Sprintf(`store: {image: "app:1", volumes: [`+mounts+`]}`, volume), "old: {}, new: {}, logs: {}"))
		}
		checkOut("old")
		p.requireDeployed(checkout.Instructions{})
		p.put(p.Path("/volumes/compose_old/rows"), "data")
		p.put(p.Path("/volumes/compose_logs/today"), "data")
		checkOut("new")
		p.requireRefused("--accept 'empty-service=store'")
	}
}

func TestImportTakesThePlaceOfTheOldVolume(t *testing.T) {
	t.Parallel()
	p := newPipeline(t)
	p.checkOut(withServices(`store: {image: "app:1", volumes: ["old:/data"]}`, "old: {}"))
	p.requireDeployed(checkout.Instructions{})
	p.put(p.Path("/volumes/compose_old/rows"), "data")
	p.checkOut(withServices(`store: {image: "app:1", volumes: ["new:/data"]}`, "new: {}", "export/rows", "converted"))
	p.requireDeployed(checkout.Instructions{Imports: []string{"new=" + p.dir + "/export"}})
}

func TestNewExternalVolumeRequiresAnImport(t *testing.T) {
	t.Parallel()
	p := newPipeline(t)
	with := withServices(`web: {image: "app:1", volumes: ["db:/db"]}`, "db: {external: true}", "empty/", "")
	without := withServices(`web: {image: "app:1"}`, "db: {external: true}")
	p.checkOut(without)
	p.requireDeployed(checkout.Instructions{})
	p.checkOut(with)
	p.requireRefused("add --import 'db=SOURCE'")
	p.requireDeployed(checkout.Instructions{Imports: []string{"db=" + p.dir + "/empty"}})
	for _, files := range []map[string]string{with, without, with} { // The guest keeps the volume.
		p.checkOut(files)
		p.requireDeployed(checkout.Instructions{})
	}
}

func TestFreshCheckoutIsNoEditOfAMountWithData(t *testing.T) {
	t.Parallel()
	p := newPipeline(t)
	common := []string{".gitignore", "*.jpg", "uploads/README", "text"}
	checkOut := func(more ...string) {
		p.checkOut(withServices(`web: {image: "app:1", volumes: ["./uploads:/uploads"]}`, "", slices.Concat(common, more)...))
	}
	checkOut("uploads/old.jpg", "photo", "uploads/rules", "strict")
	p.requireDeployed(checkout.Instructions{})
	p.put(p.mounted("uploads/new.jpg"), "photo")

	checkOut("uploads/rules", "strict")
	require.NoError(t, os.Chmod(p.dir+"/uploads/README", 0o644))
	p.requireDeployed(checkout.Instructions{})
	checkOut()
	p.requireRefused(`your deletion of "rules" would not be deployed`)
	checkOut("uploads/rules", "lax")
	p.requireRefused("--skip-mount './uploads'")
	p.put(p.mounted("uploads/rules"), "lax") // The user has copied the guest's version.
	p.requireDeployed(checkout.Instructions{})
	require.Len(t, filesIn(t, p.mounted("uploads")), 4)
}

func TestDeployFailsIfTheGuestWritesToAMountBeforeItsUpdate(t *testing.T) {
	t.Parallel()
	p := newPipeline(t)
	checkOut := func(image, page string) {
		p.checkOut(withServices(`web: {image: "`+image+`", volumes: ["./site:/site"]}`, "", "site/index", page))
	}
	checkOut("app:1", "first")
	p.requireDeployed(checkout.Instructions{})
	checkOut("app:1", "second")
	p.onStop = func(*fakeContainer) { p.put(p.mounted("site/session"), "saved") }
	for range 2 { // The user retries the job.
		require.ErrorContains(t, p.tryToDeploy(checkout.Instructions{}, false), "./site lacks your changes")
	}
	checkOut("app:2", "second")
	p.requireRefused(`your change of "./site/index" would not be deployed`)
	p.requireDeployed(checkout.Instructions{Skipped: []string{"./site"}})
	require.Equal(t, map[string]string{"index": "first", "session": "saved"}, filesIn(t, p.mounted("site")))
}

func TestAbsoluteMountCanBeAFileButNoLink(t *testing.T) {
	t.Parallel()
	p := newPipeline(t)
	p.put(p.Path("/opt/shop/license"), "key")
	p.checkOut(withServices(`web: {image: "app:1", volumes: ["/opt/shop/license:/license:ro"]}`, ""))
	p.requireDeployed(checkout.Instructions{})
	require.NoError(t, os.Symlink("shop", p.Path("/opt/current")))
	p.checkOut(withServices(`web: {image: "app:1", volumes: ["/opt/current:/app:ro"]}`, ""))
	p.requireRefused("mount /opt/shop instead")
}

func mustMarshal(t *testing.T, value any) string {
	content, err := json.Marshal(value)
	require.NoError(t, err)
	return string(content)
}

// inBothSizes runs a test with a mount that fits into the Secret, and with one that does not. The test adds the ballast to its mount.
func inBothSizes(t *testing.T, test func(p *pipeline, ballast string, large bool)) {
	t.Parallel()
	for name, photos := range map[string]int{"small": 1, "large": 6} {
		t.Run(name, func(t *testing.T) {
			var ballast strings.Builder
			for range photos {
				ballast.WriteString(photo())
			}
			test(newPipeline(t), ballast.String(), photos > 1)
		})
	}
}

const servesSite = `web: {image: "app:1", volumes: ["./site:/site"]}`

func (p *pipeline) requireMounted(dir string, names ...string) {
	p.t.Helper()
	require.ElementsMatch(p.t, names, slices.Collect(maps.Keys(filesIn(p.t, p.mounted(dir)))))
}

func TestWithdrawnFileIsDeletedFromAMountOfAnySize(t *testing.T) {
	inBothSizes(t, func(p *pipeline, ballast string, _ bool) {
		for _, ignored := range []string{"/site", "*.key"} {
			p.checkOut(withServices(servesSite, "", ".gitignore", ignored, "site/app-1.js", ballast, "site/drafts/withdrawn.html", "draft"))
			p.requireDeployed(checkout.Instructions{})
			p.checkOut(withServices(servesSite, "", ".gitignore", ignored, "site/app-2.js", ballast))
			require.NoError(p.t, p.tryToDeploy(checkout.Instructions{}, true))
			require.Regexp(p.t, `2 of the files in ./site will be deleted.*withdrawn.html`, p.reviewed.Details)
			p.requireDeployed(checkout.Instructions{})
			p.requireMounted("site", "app-2.js")
		}
	})
}

func TestFreshCheckoutDeletesNoIgnoredFileFromAMountOfAnySize(t *testing.T) {
	inBothSizes(t, func(p *pipeline, ballast string, large bool) {
		p.checkOut(withServices(servesSite, "", ".gitignore", "*.jpg", "site/index", "first", "site/photo.jpg", ballast))
		p.requireDeployed(checkout.Instructions{})
		p.checkOut(withServices(servesSite, "", ".gitignore", "*.jpg", "site/index", "second"))
		if large {
			p.requireDeployed(checkout.Instructions{})
			require.Contains(p.t, p.said.String(), `that Git ignores: "photo.jpg"`)
			require.NoError(p.t, os.Remove(p.dir+"/.git")) // A job without Git gets an archive of the sources.
			p.requireDeployed(checkout.Instructions{})
			require.Equal(p.t, "second", statedir.Text(p.mounted("site/index")))
		} else {
			p.requireRefused(`that Git ignores: "photo.jpg"`)
		}
		p.requireMounted("site", "index", "photo.jpg")
		p.agrees = true
		p.requireDeployed(checkout.Instructions{})
		p.requireMounted("site", "index")
	})
}

func TestEmptyDirectoryDeletesNothingFromALargeMount(t *testing.T) {
	t.Parallel()
	p := newPipeline(t)
	p.checkOut(withServices(servesSite, "", "site/photos", photo()+photo()+photo()+photo()+photo()+photo()))
	p.requireDeployed(checkout.Instructions{})
	p.checkOut(withServices(servesSite, "", "site/", "")) // docker compose up creates it.
	p.requireDeployed(checkout.Instructions{})
	p.requireMounted("site", "photos")
}

func TestLocalTestsDeleteNoUploadsOfAMovedProject(t *testing.T) {
	t.Parallel()
	p := newPipeline(t)
	p.checkOut(withServices(servesSite, "", ".gitignore", "/site", "site/uploads", photo()+photo()+photo()+photo()+photo()+photo()))
	p.requireDeployed(checkout.Instructions{})
	p.checkOut(withServices(servesSite, "", ".gitignore", "/site", "site/test.jpg", photo()))
	p.requireDeployed(checkout.Instructions{})
	p.requireMounted("site", "uploads", "test.jpg")
}

func TestRebuildDeletesNothingFromAMountThatTheGuestHasWritten(t *testing.T) {
	inBothSizes(t, func(p *pipeline, ballast string, large bool) {
		p.checkOut(withServices(servesSite, "", ".gitignore", "/site", "site/app-1.js", ballast))
		p.requireDeployed(checkout.Instructions{})
		p.put(p.mounted("site/upload"), "saved")
		p.checkOut(withServices(servesSite, "", ".gitignore", "/site", "site/app-2.js", ballast))
		require.Equal(p.t, large, p.tryToDeploy(checkout.Instructions{}, false) == nil)
		p.requireMounted("site", "app-1.js", "upload")
	})
}

func TestMountLeavesOutTheRepositoryOfItsCheckout(t *testing.T) {
	inBothSizes(t, func(p *pipeline, ballast string, _ bool) {
		p.checkOut(withServices(`web: {image: "app:1", volumes: ["./:/app", "./wiki:/wiki", "db:/db"]}`, "db: {}",
			".gitignore", "config", "ballast", ballast, "repos/app/.git/HEAD", "data", "wiki/.git/HEAD", "data"))
		require.NoError(p.t, errors.Join(os.Remove(p.dir+"/.git"), os.Rename(p.git+"/.git", p.dir+"/.git")))
		own := []string{"compose.yaml", ".gitignore", "ballast", "repos/app/.git/HEAD", "wiki/.git/HEAD"}
		p.requireDeployed(checkout.Instructions{Imports: []string{"db=" + p.dir}})
		p.requireMounted("", own...)
		require.FileExists(p.t, p.Path("/volumes/compose_db/.git/HEAD"), "an import keeps everything")

		p.put(p.dir+"/.git/FETCH_HEAD", "fetched")
		p.requireDeployed(checkout.Instructions{})
		require.Equal(p.t, rollout.Unchanged, p.rollout.State)
	})
}

func TestUpdateRemovesARepositoryThatWasUploaded(t *testing.T) {
	inBothSizes(t, func(p *pipeline, ballast string, _ bool) {
		file := withServices(`web: {image: "app:1", volumes: ["..:/app"]}`, "")["compose.yaml"]
		p.checkOut(map[string]string{"a/compose.yaml": file, "b/compose.yaml": file, "b/.gitignore": "config", "ballast": ballast})
		top := p.dir
		require.NoError(p.t, exec.Command("git", "init", "--quiet", top+"/b").Run())
		p.dir = top + "/a" // The other repository is only data for this project.
		p.requireDeployed(checkout.Instructions{})
		require.FileExists(p.t, p.Path(project.Root, "parent-1/b/.git/config"))
		p.dir = top + "/b"
		p.requireDeployed(checkout.Instructions{})
		require.NoDirExists(p.t, p.Path(project.Root, "parent-1/b/.git"))
	})
}
