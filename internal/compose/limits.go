package compose

import (
	"bytes"
	"fmt"
	"maps"
	"os"
	"slices"

	"go.yaml.in/yaml/v3"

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

// checkLimits checks the size, the nesting and the dependencies of Compose files. It skips a pipe, which can be read only
// once, and leaves all other errors to compose-go.
func checkLimits(files []string) error {
	dependencies := map[string][]string{}
	for _, name := range files {
		if info, err := os.Stat(name); err != nil || !info.Mode().IsRegular() {
			continue
		}
		content, err := textfile.Read(name)
		if err != nil {
			return fmt.Errorf("%w; check the name after -f", err)
		}
		var document yaml.Node
		for decoder := yaml.NewDecoder(bytes.NewReader(content)); decoder.Decode(&document) == nil; {
			if line := tooDeep(&document, 0); line > 0 {
				return fmt.Errorf("line %d: values are nested more than %d levels deep: check the brackets", line, maxNesting)
			}
			addDependencies(&document, dependencies)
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

func addDependencies(document *yaml.Node, to map[string][]string) {
	var file struct {
		Services map[string]struct {
			DependsOn any `yaml:"depends_on"`
		}
	}
	_ = document.Decode(&file) // compose-go reports the errors.
	for name, service := range file.Services {
		long, _ := service.DependsOn.(map[string]any)
		names := slices.AppendSeq(to[name], maps.Keys(long))
		short, _ := service.DependsOn.([]any)
		for _, other := range short {
			names = append(names, fmt.Sprint(other))
		}
		slices.Sort(names)
		to[name] = slices.Compact(names)
	}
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
