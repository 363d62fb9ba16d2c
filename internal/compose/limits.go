package compose

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"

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

// checkLimits checks the size, the nesting and the dependencies of Compose files, and of the files that they include
// or extend. It leaves all other errors to compose-go.
func checkLimits(files []types.ConfigFile, environment types.Mapping) error {
	dependencies, seen := map[string][]string{}, sets.New[string]()
	files = slices.Clone(files)
	for i := 0; i < len(files); i++ {
		referenced, err := checkFile(files[i], environment, dependencies)
		if err != nil {
			return err
		}
		for _, name := range referenced {
			if seen.Has(name) {
				continue
			}
			seen.Insert(name)
			content, err := readRegular(name)
			if err != nil {
				return fmt.Errorf("%w; check that it is a Compose file", err)
			}
			files = append(files, types.ConfigFile{Filename: name, Content: content})
		}
	}
	counted, total := map[string]int{}, 0
	for _, service := range slices.Sorted(maps.Keys(dependencies)) {
		if total += countPaths(service, dependencies, counted); total > maxDependencyPaths {
			return fmt.Errorf("depends_on forms more than %d chains of services: remove the dependencies that a service already has through another one", maxDependencyPaths)
		}
	}
	return nil
}

// checkFile checks one file, and adds the dependencies of its services to a map. It returns the files that it refers to.
func checkFile(source types.ConfigFile, environment types.Mapping, dependencies map[string][]string) (referenced []string, _ error) {
	dir := filepath.Dir(source.Filename)
	var document yaml.Node
	for decoder := yaml.NewDecoder(bytes.NewReader(source.Content)); decoder.Decode(&document) == nil; {
		if line := tooDeep(&document, 0); line > 0 {
			return nil, fmt.Errorf("line %d of %s: values are nested more than %d levels deep: check the brackets", line, filepath.Base(source.Filename), maxNesting)
		}
		var file struct {
			Include  []any
			Services map[string]struct {
				DependsOn any `yaml:"depends_on"`
				Extends   any
			}
		}
		_ = document.Decode(&file) // compose-go reports the errors.
		for _, included := range file.Include {
			paths, envFiles := includedFiles(dir, included)
			if err := checkEnvFiles(envFiles, environment); err != nil {
				return nil, err
			}
			referenced = append(referenced, paths...)
		}
		for service, s := range file.Services {
			dependencies[service] = sets.List(sets.New(dependencies[service]...).Insert(namesIn(s.DependsOn)...))
			extends, _ := s.Extends.(map[string]any)
			referenced = append(referenced, pathsIn(dir, extends["file"])...)
		}
	}
	return referenced, nil
}

// includedFiles returns the Compose files and the environment files of an item of include.
func includedFiles(dir string, item any) (paths, envFiles []string) {
	long, isLong := item.(map[string]any)
	if isLong {
		item = long["path"]
	}
	paths, envFiles = pathsIn(dir, item), pathsIn(dir, long["env_file"])
	switch projectDir := pathsIn(dir, long["project_directory"]); {
	case len(envFiles) > 0 || len(paths) == 0:
		return paths, envFiles
	case len(projectDir) > 0:
		return paths, pathsIn(projectDir[0], ".env")
	default:
		return paths, pathsIn(filepath.Dir(paths[0]), ".env")
	}
}

// pathsIn is like namesIn for paths that may be relative to a directory.
func pathsIn(dir string, value any) []string {
	paths := namesIn(value)
	for i, name := range paths {
		if !filepath.IsAbs(name) {
			paths[i] = filepath.Join(dir, name)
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
