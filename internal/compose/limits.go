package compose

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/compose-spec/compose-go/v2/template"
	"github.com/compose-spec/compose-go/v2/types"
	"go.yaml.in/yaml/v3"
	"k8s.io/apimachinery/pkg/util/sets"

	"socialweb.computer/infra-apiserver/internal/util/textfile"
)

// compose-go has none of these limits, although its cost grows faster than its input.
const (
	// maxExpansion limits the bytes that the variables and aliases of the Compose files, or of one environment file, produce.
	maxExpansion = 16 << 20
	// maxNesting limits the depth of YAML values. The cost grows with its square.
	maxNesting = 100
	// maxDependencyPaths limits the chains of depends_on, because the search for a cycle follows every one.
	maxDependencyPaths = 200_000
)

// expansion counts the bytes that variables and aliases produce.
type expansion int

// add counts a value and returns it. Beyond the limit, it returns an empty string.
func (e *expansion) add(value string) string {
	if *e += expansion(len(value)); *e > maxExpansion {
		return ""
	}
	return value
}

var errExpansion = fmt.Errorf("its variables and aliases expand to more than %d MiB: repeat less text, or mount it as a file", maxExpansion>>20)

func (e *expansion) err() error {
	if *e > maxExpansion {
		return errExpansion
	}
	return nil
}

// checkEnvFiles checks the size and the expansion of files that compose-go parses itself. It skips a pipe, which can be
// read only once, and leaves all other errors to compose-go.
func checkEnvFiles(names []string, environment types.Mapping) error {
	variables := map[string]string{}
	for _, name := range names {
		content, err := readRegular(name)
		if err == nil {
			err = parseEnvFile(bytes.NewReader(content), name, variables, environment.Resolve)
		}
		if errors.Is(err, textfile.ErrTooLarge) || errors.Is(err, errExpansion) {
			return err
		}
	}
	return nil
}

// readRegular returns no content if a file is missing or is not a regular file.
func readRegular(name string) ([]byte, error) {
	if info, err := os.Stat(name); err == nil && info.Mode().IsRegular() {
		return textfile.Read(name)
	}
	return nil, nil
}

// limitCheck visits the Compose files of a project, and the files that they refer to.
type limitCheck struct {
	environment  types.Mapping
	expanded     expansion
	visited      sets.Set[string]
	dependencies map[string][]string
}

// checkLimits checks the size, the nesting and the dependencies of Compose files, and of the files that they include
// or extend. It leaves all other errors to compose-go.
func checkLimits(project types.ConfigDetails) error {
	c := &limitCheck{environment: project.Environment, visited: sets.New[string](), dependencies: map[string][]string{}}
	for _, file := range project.ConfigFiles {
		if err := c.checkFile(file, project.WorkingDir); err != nil {
			return err
		}
	}
	counted, total := map[string]int{}, 0
	for _, service := range slices.Sorted(maps.Keys(c.dependencies)) {
		if total += countPaths(service, c.dependencies, counted); total > maxDependencyPaths {
			return fmt.Errorf("depends_on forms more than %d chains of services: remove the dependencies that a service already has through another one", maxDependencyPaths)
		}
	}
	return nil
}

// checkFile checks a file whose paths are relative to dir, and records the dependencies of its services.
func (c *limitCheck) checkFile(source types.ConfigFile, dir string) error {
	var document yaml.Node
	for decoder := yaml.NewDecoder(bytes.NewReader(source.Content)); decoder.Decode(&document) == nil; {
		if line := tooDeep(&document, 0); line > 0 {
			return fmt.Errorf("line %d of %s: values are nested more than %d levels deep: check the brackets", line, filepath.Base(source.Filename), maxNesting)
		}
		var file struct {
			Include  []any
			Services map[string]struct {
				DependsOn any `yaml:"depends_on"`
				Extends   any
			}
		}
		_ = document.Decode(&file) // compose-go reports the errors.
		for service, s := range file.Services {
			c.dependencies[service] = sets.List(sets.New(c.dependencies[service]...).Insert(namesIn(s.DependsOn)...))
			extends, _ := s.Extends.(map[string]any)
			for _, name := range c.pathsIn(dir, extends["file"]) {
				if err := c.checkReferenced(name, filepath.Dir(name)); err != nil {
					return err
				}
			}
		}
		for _, item := range file.Include {
			if err := c.checkIncluded(item, dir); err != nil {
				return err
			}
		}
	}
	return nil
}

// checkIncluded checks the Compose files and the environment files of an item of include.
func (c *limitCheck) checkIncluded(item any, dir string) error {
	long, isLong := item.(map[string]any)
	if isLong {
		item = long["path"]
	}
	paths, envFiles := c.pathsIn(dir, item), c.pathsIn(dir, long["env_file"])
	if len(paths) == 0 {
		return nil
	}
	projectDir := filepath.Dir(paths[0])
	if given := c.pathsIn(dir, long["project_directory"]); len(given) > 0 {
		projectDir = given[0]
	}
	if len(envFiles) == 0 {
		envFiles = []string{filepath.Join(projectDir, ".env")}
	}
	for _, name := range paths {
		if err := c.checkReferenced(name, projectDir); err != nil {
			return err
		}
	}
	return checkEnvFiles(envFiles, c.environment)
}

func (c *limitCheck) checkReferenced(name, dir string) error {
	if c.visited.Has(name) {
		return nil
	}
	c.visited.Insert(name)
	content, err := readRegular(name)
	if err != nil {
		return fmt.Errorf("%w; check that it is a Compose file", err)
	}
	return c.checkFile(types.ConfigFile{Filename: name, Content: content}, dir)
}

// pathsIn is like namesIn for paths, which can have variables and can be relative to dir.
func (c *limitCheck) pathsIn(dir string, value any) (paths []string) {
	lookup := func(variable string) (string, bool) {
		text, found := c.environment[variable]
		return c.expanded.add(text), found
	}
	for _, written := range namesIn(value) {
		if name, err := template.SubstituteWithOptions(written, lookup, template.WithoutLogging); err == nil && filepath.IsAbs(name) {
			paths = append(paths, name)
		} else if err == nil {
			paths = append(paths, filepath.Join(dir, name))
		}
	}
	return paths
}

// namesIn returns a string, the items of a list, or the keys of a mapping.
func namesIn(value any) (names []string) {
	switch v := value.(type) {
	case string:
		return []string{v}
	case map[string]any:
		return slices.Collect(maps.Keys(v))
	case []any:
		for _, item := range v {
			names = append(names, namesIn(item)...)
		}
	}
	return names
}

// tooDeep returns the line of a value that exceeds maxNesting, or zero.
func tooDeep(node *yaml.Node, depth int) (line int) {
	if depth > maxNesting {
		return node.Line
	}
	for i := 0; i < len(node.Content) && line == 0; i++ {
		line = tooDeep(node.Content[i], depth+1)
	}
	return line
}

// countPaths returns the number of chains that begin with a service, or just over maxDependencyPaths.
func countPaths(service string, dependencies map[string][]string, counted map[string]int) int {
	if n, known := counted[service]; known {
		return n
	}
	counted[service] = 0 // This ends a cycle.
	n := 1
	for _, other := range dependencies[service] {
		n = min(n+countPaths(other, dependencies, counted), maxDependencyPaths+1)
	}
	counted[service] = n
	return n
}
