package compose

import (
	"bytes"
	"fmt"
	"io"
	"maps"
	"os"
	"path"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/compose-spec/compose-go/v2/cli"
	"github.com/compose-spec/compose-go/v2/dotenv"
	"github.com/compose-spec/compose-go/v2/types"

	"socialweb.computer/infra-apiserver/internal/util/textfile"
)

// unicodeFormat is the default format of an env_file, in UTF-8 or UTF-16.
const unicodeFormat = "unicode"

func init() { dotenv.RegisterFormat(unicodeFormat, parseEnvFile) }

// findFiles returns the steps that find the Compose files and their variables.
// As in Compose, the first .env can name the files, and the second is the one beside them.
func (o *Options) findFiles() []cli.ProjectOptionsFn {
	envFiles := cli.WithEnvFiles(o.EnvFiles...)
	return []cli.ProjectOptionsFn{cli.WithOsEnv, envFiles, withDotEnv, cli.WithConfigFileEnv, cli.WithDefaultConfigPath, envFiles, withDotEnv}
}

// windowsVariables returns the variables that let a project's paths mean the same on Windows as on Linux.
// Other systems get none, because a default for PWD would move the data of a project that was deployed without it.
func (o *Options) windowsVariables() []string {
	if runtime.GOOS != "windows" {
		return nil
	}
	variables := []string{"COMPOSE_CONVERT_WINDOWS_PATHS=0"} // It turns C:\app into /c/app, which would refer to the guest.
	options, err := cli.NewProjectOptions(o.Files, o.findFiles()...)
	if err != nil { // The caller gets the same error.
		return variables
	}
	shell := os.Getenv("PWD")
	emulated := path.IsAbs(shell) && !filepath.IsAbs(shell) // Cygwin has paths such as /cygdrive/c/app.
	if dir, err := options.GetWorkingDir(); err == nil && (options.Environment["PWD"] == "" || emulated) {
		variables = append(variables, "PWD="+dir)
	}
	return variables
}

// withDotEnv is like cli.WithDotEnv, but also reads UTF-16.
func withDotEnv(o *cli.ProjectOptions) error {
	variables := types.Mapping{}
	for _, name := range o.EnvFiles {
		content, err := textfile.Read(name)
		if err != nil {
			return fmt.Errorf("%w; correct the file, or name another with --env-file", err)
		}
		if err := parseEnvFile(bytes.NewReader(content), name, variables, o.Environment.Resolve); err != nil {
			return err
		}
	}
	o.Environment.Merge(variables)
	return nil
}

func parseEnvFile(r io.Reader, name string, variables map[string]string, lookup func(string) (string, bool)) error {
	content, err := textfile.ReadAll(r, name)
	if err != nil {
		return err
	}
	text := textfile.Decode(content)
	// The parser would silently skip a variable that another shell has appended to UTF-16.
	if bytes.HasSuffix(content, []byte("\n")) && !strings.HasSuffix(text, "\n") {
		return fmt.Errorf("%s starts in UTF-16, but ends in another encoding: check its last lines, and save it as UTF-8", name)
	}
	var expanded expansion
	err = dotenv.ParseWithFormat(strings.NewReader(text), name, variables, func(variable string) (string, bool) {
		value, found := lookup(variable)
		if !found { // The parser would look here too, but without the limit.
			value, found = variables[variable]
		}
		return expanded.add(value), found
	}, dotenv.DotEnv)
	if tooLarge := expanded.err(); tooLarge != nil {
		return fmt.Errorf("%s: %w", name, tooLarge)
	}
	return err
}

// parseLiterals returns the variables of a file without the user's environment. A value that refers to a variable has a NUL
// character in its place, so it equals no real value.
func parseLiterals(content []byte, name string) (map[string]string, error) {
	variables := map[string]string{}
	err := parseEnvFile(bytes.NewReader(content), name, variables, func(string) (string, bool) { return "\x00", true })
	return variables, err
}

// noteEnvFile records the variables of a service's env_file. All files outside the project count as one, because a CI job gives
// them random names.
func (p *Project) noteEnvFile(service, written string) {
	p.variableFiles[service] = append(p.variableFiles[service], p.localPath(written))
	content, _ := textfile.Read(p.localPath(written)) // An optional file may be missing.
	variables, err := parseLiterals(content, written)
	if err != nil {
		return // The file has another format, or resolveFiles reports the error.
	}
	if p.envFiles[service] == nil {
		p.envFiles[service] = map[string][]string{}
	}
	file := p.uploadPath(written)
	p.envFiles[service][file] = append(p.envFiles[service][file], slices.Sorted(maps.Keys(variables))...)
}

// checkEncoding refuses a used value that is not UTF-8, because JSON cannot carry it, and its code page is unknown.
// A value that is already deployed causes only a warning, because it may have become a database's password.
func (p *Project) checkEncoding() error {
	if err := p.checkValues(p.variables, ".env or the other file that sets it"); err != nil {
		return err
	}
	for _, s := range p.services {
		if err := p.checkValues(p.model.Services[s.name].Environment, "the file that sets it for the service "+s.name); err != nil {
			return err
		}
	}
	return nil
}

func (p *Project) checkValues(variables map[string]*string, origin string) error {
	for _, name := range slices.Sorted(maps.Keys(variables)) {
		value := variables[name]
		if value == nil || utf8.ValidString(*value) {
			continue
		}
		replaced := string([]rune(*value)) // Like JSON, this replaces each invalid byte.
		if !slices.Contains(p.earlier.Values, replaced) {
			return fmt.Errorf("the value of the variable %s is not UTF-8, as in a file with a Windows (ANSI) code page: save %s as UTF-8", name, origin)
		}
		p.warnf("the value of the variable %s is not UTF-8, so the services may get other characters; "+
			"save its file as UTF-8, unless they depend on the deployed value", name)
	}
	return nil
}
