package compose

import (
	"bytes"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"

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

func (e *expansion) err() error {
	if *e > maxExpansion {
		return fmt.Errorf("its variables and aliases expand to more than %d MiB: repeat less text, or mount it as a file", maxExpansion>>20)
	}
	return nil
}

// checkLimits checks the size, the nesting and the dependencies of Compose files, and of the files that they include
// or extend. It skips a pipe, which can be read only once, and leaves all other errors to compose-go.
func checkLimits(files []string) error {
	dependencies := map[string][]string{}
	files = slices.Clone(files)
	for i := 0; i < len(files); i++ {
		if info, err := os.Stat(files[i]); err != nil || !info.Mode().IsRegular() {
			continue
		}
		referenced, err := checkFile(files[i], dependencies)
		if err != nil {
			return err
		}
		for _, name := range referenced {
			if !filepath.IsAbs(name) {
				name = filepath.Join(filepath.Dir(files[i]), name)
			}
			if !slices.Contains(files, name) {
				files = append(files, name)
			}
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
func checkFile(name string, dependencies map[string][]string) (referenced []string, _ error) {
	content, err := textfile.Read(name)
	if err != nil {
		return nil, fmt.Errorf("%w; check that it is a Compose file", err)
	}
	var document yaml.Node
	for decoder := yaml.NewDecoder(bytes.NewReader(content)); decoder.Decode(&document) == nil; {
		if line := tooDeep(&document, 0); line > 0 {
			return nil, fmt.Errorf("line %d of %s: values are nested more than %d levels deep: check the brackets", line, filepath.Base(name), maxNesting)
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
			if long, ok := included.(map[string]any); ok {
				included = long["path"]
			}
			referenced = append(referenced, namesIn(included)...)
		}
		for service, s := range file.Services {
			dependencies[service] = sets.List(sets.New(dependencies[service]...).Insert(namesIn(s.DependsOn)...))
			extends, _ := s.Extends.(map[string]any)
			referenced = append(referenced, namesIn(extends["file"])...)
		}
	}
	return referenced, nil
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
