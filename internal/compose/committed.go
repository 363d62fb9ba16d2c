package compose

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"slices"

	"socialweb.computer/infra-apiserver/internal/util/textfile"
)

// This file finds the values that Git has. A commit can empty such a value without losing it.

// projectScope stands for the files with the project's own variables. Any other scope is the name of a service.
const projectScope = ""

// committedFile is a file with variables that Git tracks, and that is not modified.
type committedFile struct {
	// name is its path in the repository.
	name string
	// literals is the result of parseLiterals.
	literals map[string]string
}

// findCommittedFiles examines the files in p.variableFiles.
func (p *Project) findCommittedFiles(ctx context.Context) {
	p.committed = map[string][]*committedFile{}
	read := map[string]*committedFile{}
	for scope, paths := range p.variableFiles {
		for _, local := range paths {
			if _, known := read[local]; !known {
				read[local] = readCommitted(ctx, local)
			}
			if read[local] != nil {
				p.committed[scope] = append(p.committed[scope], read[local])
			}
		}
	}
}

// readCommitted returns nil unless Git confirms that the last commit has the same file. It compares the contents itself, because
// git status would run the filters that the repository configures.
func readCommitted(ctx context.Context, local string) *committedFile {
	local, err := filepath.Abs(local)
	if err == nil {
		local, err = filepath.EvalSymlinks(local)
	}
	if err != nil {
		return nil
	}
	top, name := findRepository(local)
	if info, err := os.Stat(local); top == "" || err != nil || !info.Mode().IsRegular() { // A pipe can be read only once.
		return nil
	}
	stored, err := gitCommand(ctx, top, "cat-file", "blob", "HEAD:"+name).Output()
	if err != nil {
		return nil
	}
	content, err := textfile.Read(local)
	if err != nil || !bytes.Equal(withUnixLineEndings(content), withUnixLineEndings(stored)) {
		return nil
	}
	literals, err := parseLiterals(content, local)
	if err != nil {
		return nil
	}
	return &committedFile{name: name, literals: literals}
}

func withUnixLineEndings(text []byte) []byte {
	return bytes.ReplaceAll(text, []byte("\r\n"), []byte("\n"))
}

// fileWith returns the committed file of a scope that gives a variable a value, or nil.
func (p *Project) fileWith(scope, name, value string) *committedFile {
	for _, f := range slices.Backward(p.committed[scope]) {
		if literal, found := f.literals[name]; found && literal == value {
			return f
		}
	}
	return nil
}

// committedValues returns the field Committed of the manifest.
func (p *Project) committedValues() map[string]map[string]string {
	scopes := map[string]map[string]string{}
	add := func(scope string, variables map[string]*string) {
		for name, value := range variables {
			if value == nil || *value == "" {
				continue
			}
			if f := p.fileWith(scope, name, *value); f != nil {
				if scopes[scope] == nil {
					scopes[scope] = map[string]string{}
				}
				scopes[scope][name] = f.name
			}
		}
	}
	add(projectScope, p.variables)
	for _, s := range p.services {
		add(s.name, p.model.Services[s.name].Environment)
	}
	return scopes
}

// isStillCommitted reports whether the deployed value of a variable has come from a committed file, and whether the scope still
// has a committed version of that file.
func (p *Project) isStillCommitted(scope, name string) bool {
	return slices.ContainsFunc(p.committed[scope], func(f *committedFile) bool { return f.name == p.earlier.Committed[scope][name] })
}

// isEmptiedByCommit reports whether Git has both the deployed value of a variable and its empty value.
func (p *Project) isEmptiedByCommit(scope, name string) bool {
	return p.isStillCommitted(scope, name) && p.fileWith(scope, name, "") != nil
}
