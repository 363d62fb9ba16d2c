package compose

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/compose-spec/compose-go/v2/cli"
	"github.com/compose-spec/compose-go/v2/loader"
	"github.com/compose-spec/compose-go/v2/template"
	"github.com/compose-spec/compose-go/v2/types"
	"github.com/sirupsen/logrus"
	"k8s.io/apimachinery/pkg/util/sets"
)

// Options selects a project, like the flags of `docker compose`. Every field is optional.
type Options struct {
	Name                      string
	Files, EnvFiles, Profiles []string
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

	model *types.Project
	// source names the Compose files in messages.
	source string
	// services contains the services of the active profiles.
	services []service
	// uploads has the mounts that come from the user's machine, by their path below root.
	uploads map[string]*upload
	// directories are the guest's directories that contain data.
	directories sets.Set[string]
	// values must not appear in a log.
	values sets.Set[string]
	// variables says for each variable that the project uses whether it is set.
	variables map[string]bool
}

// Load reads and checks a project.
func Load(ctx context.Context, o Options) (*Project, error) {
	p := &Project{uploads: map[string]*upload{}, directories: sets.New[string](), values: sets.New[string](), variables: map[string]bool{}}
	err := p.parse(ctx, o)
	if err == nil {
		p.Name = cmp.Or(o.Name, strings.Trim(strings.ReplaceAll(p.model.Name, "_", "-"), "-"))
		err = p.translate()
	}
	if err != nil && p.source != "" {
		err = fmt.Errorf("%s: %w", p.source, err)
	}
	return p, err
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
	logrus.StandardLogger().ReplaceHooks(logrus.LevelHooks{logrus.WarnLevel: {warningHook{p}}})

	// As in Compose, the first .env can name the files, and the second is the one beside them.
	options, err := cli.NewProjectOptions(o.Files, cli.WithOsEnv, cli.WithEnvFiles(o.EnvFiles...), cli.WithDotEnv,
		cli.WithConfigFileEnv, cli.WithDefaultConfigPath, cli.WithEnvFiles(o.EnvFiles...), cli.WithDotEnv, //nolint:gocritic // as above
		cli.WithDefaultProfiles(o.Profiles...), cli.WithName(loader.NormalizeProjectName(o.Name)),
		cli.WithResolvedPaths(false), cli.WithLoadOptions(p.configureLoader))
	if err != nil {
		return withRemedy(err)
	}
	if len(options.ConfigPaths) == 0 {
		return errors.New("there is no compose.yaml in this directory or above it: change to the project's directory, or specify -f FILE")
	}
	var names []string
	for _, file := range options.ConfigPaths {
		if _, err := os.Stat(file); file != "-" && errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("%s does not exist: check the name after -f", file)
		}
		names = append(names, filepath.Base(file))
	}
	p.source = strings.Join(names, ", ")
	p.model, err = options.LoadProject(ctx)
	return withRemedy(err)
}

func (p *Project) configureLoader(o *loader.Options) {
	o.SkipResolveEnvironment, o.SkipResolveLabels = true, true // resolveFiles does that.
	if o.Interpolate == nil {                                  // compose-go also calls this function before it reads the files.
		return
	}
	lookup := o.Interpolate.LookupValue
	o.Interpolate.LookupValue = func(name string) (string, bool) {
		value, found := lookup(name)
		if name != "PWD" && name != "COMPOSE_PROJECT_NAME" {
			p.values.Insert(value)
			p.variables[name] = found
		}
		return value, found
	}
}

// quotedLine matches the part of an error that repeats a line of an environment file.
var quotedLine = regexp.MustCompile(`(?s)(line \d+: (unterminated quoted value|unexpected character)).*`)

// withRemedy rewords an error of compose-go, and removes the environment's values from it.
func withRemedy(err error) error {
	if err == nil {
		return nil
	}
	text := strings.ReplaceAll(quotedLine.ReplaceAllString(err.Error(), "$1"), " false schema", " is not a known attribute")
	if _, missing := errors.AsType[*template.MissingRequiredError](err); missing {
		text += "; set it in .env or with --env-file"
	}
	return errors.New(text)
}

// resolveFiles merges a service's env_file and label_file into the service.
func (p *Project) resolveFiles(s types.ServiceConfig) (types.ServiceConfig, error) {
	for i := range s.EnvFiles {
		s.EnvFiles[i].Path = p.localPath(s.EnvFiles[i].Path)
	}
	for i := range s.LabelFiles {
		s.LabelFiles[i] = p.localPath(s.LabelFiles[i])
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
