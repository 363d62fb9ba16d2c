package compose

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/compose-spec/compose-go/v2/cli"
	"github.com/compose-spec/compose-go/v2/consts"
	"github.com/compose-spec/compose-go/v2/loader"
	"github.com/compose-spec/compose-go/v2/template"
	"github.com/compose-spec/compose-go/v2/types"
	"github.com/sirupsen/logrus"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/utils/ptr"

	"socialweb.computer/infra-apiserver/internal/guest/project"
)

// Options selects a project, like the flags of `docker compose`. Every field is optional.
type Options struct {
	Name                      string
	Files, EnvFiles, Profiles []string
	// Build, if set, says whether every service that has a build is built. By default, the deployed revision decides.
	Build *bool
	// Deployed returns the revision that runs under a name, or nil. Its profiles apply unless the user selects some.
	Deployed func(name string) (*Bundle, error)
}

// ErrNoFile means that the options name no Compose file, and that there is no default.
var ErrNoFile = errors.New("there is no compose.yaml in this directory or above it: change to the project's directory, or specify -f FILE")

// SearchesParents reports whether the options select no file, and the current directory has none, so that Load would search its parents.
func (o *Options) SearchesParents() bool {
	options, err := cli.NewProjectOptions(o.Files, cli.WithOsEnv, cli.WithEnvFiles(o.EnvFiles...), withDotEnv, cli.WithConfigFileEnv)
	return err == nil && len(options.ConfigPaths) == 0 && !slices.ContainsFunc(cli.DefaultFileNames, func(name string) bool {
		_, err := os.Lstat(name)
		return err == nil
	})
}

// Project is a Compose project whose paths refer to the guest.
type Project struct {
	// Name is the name of the Infra.
	Name string
	// Ports lists the TCP ports that the services publish in the guest.
	Ports []Port
	// UsesHostNetwork is true if a service can listen on ports that Ports does not list.
	UsesHostNetwork bool
	// Warnings describes what differs from the project's behavior on the user's machine.
	Warnings []string

	// Builds lists the images that the guest builds, each after its base images.
	Builds []project.Build

	model *types.Project
	// buildsAll is the value of Options.Build. pulledBefore lists the services whose images the deployed revision pulls.
	buildsAll    bool
	pulledBefore []string
	// builtImages has the image of each built service. baseImages lists the images that the builds pull.
	builtImages map[string]string
	baseImages  []string
	contexts    map[string]*buildContext
	expanded    expansion
	files       []types.ConfigFile
	// source names the Compose files in messages.
	source string
	// origin is the result of findOrigin. namedAfterDirectory is true unless the user or a file has named the project.
	origin              string
	namedAfterDirectory bool
	// services contains the services of the active profiles.
	services []service
	// uploads has the mounts that come from the user's machine, by their path below root.
	uploads map[string]*upload
	// directories are the guest's directories that contain data. A service can write to those in writtenDirectories.
	directories, writtenDirectories sets.Set[string]
	// externalVolumes has keys of volumes.
	externalVolumes sets.Set[string]
	// guestPaths are all paths of the guest that the project mounts.
	guestPaths sets.Set[string]
	earlier    earlierRevision
	// values must not appear in a log.
	values sets.Set[string]
	// variables has the value of each variable that the project uses, or nil if it is not set.
	variables map[string]*string
	// envFiles and builtPrograms are those of the manifest.
	envFiles      map[string]map[string][]string
	builtPrograms sets.Set[string]
	// variableFiles has the local paths of the files with variables by their scope, and committed has those that Git also has.
	variableFiles map[string][]string
	committed     map[string][]*committedFile
	// profiles are the active profiles. choseProfiles is true if the user has selected them, or none.
	profiles      []string
	choseProfiles bool
	// declared has the secrets and the configs as the files declare them.
	declared types.Project
}

// Load reads and checks a project.
func Load(ctx context.Context, o Options) (*Project, error) {
	p := &Project{uploads: map[string]*upload{}, directories: sets.New[string](), values: sets.New[string](), variables: map[string]*string{}}
	p.builtImages, p.contexts = map[string]string{}, map[string]*buildContext{}
	p.guestPaths, p.writtenDirectories, p.externalVolumes = sets.New[string](), sets.New[string](), sets.New[string]()
	p.envFiles, p.builtPrograms = map[string]map[string][]string{}, sets.New[string]()
	invalid := p.parse(ctx, o)
	if invalid != nil { // A service may depend on one whose profile the deployed revision has.
		all, chose := o, p.choseProfiles
		all.Profiles = []string{allProfiles}
		if o.Deployed == nil || chose || p.files == nil || p.parse(ctx, all) != nil {
			return nil, p.inSource(invalid)
		}
		p.choseProfiles, p.profiles = false, nil
	}
	p.Name = cmp.Or(o.Name, strings.Trim(strings.ReplaceAll(p.model.Name, "_", "-"), "-"))
	p.origin = p.findOrigin()
	if o.Deployed != nil {
		deployed, err := o.Deployed(p.Name)
		if err == nil && deployed != nil && !p.choseProfiles {
			err = p.keepProfiles(deployed)
		}
		if err != nil {
			return nil, err
		}
		if deployed != nil {
			p.buildsAll, p.pulledBefore = deployed.BuildsAll, deployed.pulled
			p.earlier, _ = readEarlierRevision(deployed) // A damaged revision must remain replaceable.
		}
	}
	p.buildsAll = ptr.Deref(o.Build, p.buildsAll)
	if invalid != nil && len(p.profiles) == 0 {
		return nil, p.inSource(invalid)
	}
	for _, step := range []func() error{p.checkProfiles, p.translate, p.checkMovedMounts, p.checkMovedUploads, p.checkEncoding} {
		if err := step(); err != nil {
			return nil, p.inSource(err)
		}
	}
	p.findCommittedFiles(ctx)
	p.warnOfMountedFiles()
	return p, nil
}

func (p *Project) inSource(err error) error {
	if p.source == "" {
		return err
	}
	return fmt.Errorf("%s: %w", p.source, err)
}

// use records that the project uses a variable.
func (p *Project) use(name, value string, found bool) {
	p.values.Insert(value)
	if p.variables[name] = nil; found {
		p.variables[name] = &value
	}
}

// logging protects logrus's standard logger, to which compose-go writes its warnings.
var logging sync.Mutex

// warningHook adds the messages of logrus to a project.
type warningHook struct{ *Project }

func (warningHook) Levels() []logrus.Level { return []logrus.Level{logrus.WarnLevel} }

func (h warningHook) Fire(e *logrus.Entry) error {
	h.warnf("%s", e.Message)
	return nil
}

func (p *Project) warnf(format string, args ...any) {
	if text := fmt.Sprintf(format, args...); !slices.Contains(p.Warnings, text) {
		p.Warnings = append(p.Warnings, text)
	}
}

func (p *Project) parse(ctx context.Context, o Options) error {
	logging.Lock()
	defer logging.Unlock()
	logrus.SetOutput(io.Discard)
	logrus.StandardLogger().ReplaceHooks(logrus.LevelHooks{})
	steps := []cli.ProjectOptionsFn{cli.WithEnv(o.windowsVariables())} // This reads .env without PWD, so its warnings do not count.
	logrus.StandardLogger().ReplaceHooks(logrus.LevelHooks{logrus.WarnLevel: {warningHook{p}}})

	options, err := cli.NewProjectOptions(o.Files, append(steps, o.findFiles()...)...)
	if err != nil {
		return withRemedy(err)
	}
	if len(options.ConfigPaths) == 0 {
		return ErrNoFile
	}
	if p.files == nil { // A pipe can be read only once.
		if p.files, err = readFiles(options.ConfigPaths); err != nil {
			return err
		}
	}
	p.variableFiles = map[string][]string{projectScope: options.EnvFiles}
	var names []string
	for _, file := range p.files {
		names = append(names, filepath.Base(file.Filename))
	}
	p.source, p.expanded = strings.Join(names, ", "), 0
	dir, err := options.GetWorkingDir()
	if err != nil {
		return err
	}
	details := types.ConfigDetails{ConfigFiles: p.files, WorkingDir: dir, Environment: options.Environment}
	if err := checkLimits(details); err != nil {
		return err
	}
	_, inEnvironment := options.Environment[consts.ComposeProfiles]
	p.choseProfiles = len(o.Profiles) > 0 || inEnvironment
	if p.model, err = p.loadModel(ctx, o, details); err != nil || p.expanded.err() != nil {
		return cmp.Or(p.expanded.err(), withRemedy(err))
	}
	p.profiles = sets.List(sets.New(p.model.Profiles...).Delete(""))
	return nil
}

func (p *Project) configureLoader(o *loader.Options) {
	o.SkipResolveEnvironment, o.SkipResolveLabels = true, true // resolveFiles does that.
	o.ResolvePaths = false
	substitute := o.Interpolate.Substitute // An included file has its own LookupValue, but inherits this function.
	o.Interpolate.Substitute = func(text string, lookup template.Mapping) (string, error) {
		if p.expanded.add(text); p.expanded.err() != nil {
			return "", p.expanded.err()
		}
		return substitute(text, func(name string) (string, bool) {
			value, found := lookup(name)
			if name != "PWD" && name != "COMPOSE_PROJECT_NAME" {
				p.use(name, value, found)
			}
			return p.expanded.add(value), found
		})
	}
}

// quotedLine matches the part of an error that repeats a line of an environment file.
var quotedLine = regexp.MustCompile(`(?s)(line \d+: (unterminated quoted value|unexpected character)).*`)

// otherEncoding matches the errors for an environment file or a Compose file that is not UTF-8.
var otherEncoding = regexp.MustCompile(`unexpected character "(\\x00|\x{fffd})"|UTF-8 (octet|sequence)`)

// withRemedy rewords an error of compose-go, and removes the environment's values from it.
func withRemedy(err error) error {
	if err == nil {
		return nil
	}
	text := strings.ReplaceAll(quotedLine.ReplaceAllString(err.Error(), "$1"), " false schema", " is not a known attribute")
	if _, missing := errors.AsType[*template.MissingRequiredError](err); missing {
		text += "; set it in .env or with --env-file"
	}
	if otherEncoding.MatchString(err.Error()) {
		text += "; the file has another encoding, so save it as UTF-8"
	}
	return errors.New(text)
}

// resolveFiles merges a service's env_file and label_file into the service.
func (p *Project) resolveFiles(s types.ServiceConfig) (types.ServiceConfig, error) {
	for name, value := range s.Environment { // Such a variable may come from the user's shell.
		if given, found := p.model.Environment[name]; value == nil || found && given == *value {
			p.use(name, given, found)
		}
	}
	for i := range s.EnvFiles {
		p.noteEnvFile(s.Name, s.EnvFiles[i].Path)
		s.EnvFiles[i].Path = p.localPath(s.EnvFiles[i].Path)
		s.EnvFiles[i].Format = cmp.Or(s.EnvFiles[i].Format, unicodeFormat)
	}
	for i := range s.LabelFiles {
		s.LabelFiles[i] = p.localPath(s.LabelFiles[i])
	}
	if err := checkEnvFiles(s.LabelFiles, nil); err != nil {
		return s, err
	}
	one, err := types.Project{Services: types.Services{s.Name: s}, Environment: p.model.Environment}.WithServicesEnvironmentResolved(true)
	if err == nil {
		one, err = one.WithServicesLabelsResolved(true)
	}
	if err != nil {
		return s, fmt.Errorf("%w; create or correct the file", withRemedy(err))
	}
	s = one.Services[s.Name]
	for _, value := range s.Environment.ToMapping() {
		p.values.Insert(value)
	}
	return s, nil
}
