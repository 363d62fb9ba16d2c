// Package testneed declares what a test requires beyond the prerequisites of `make run`.
//
// If the machine lacks a requirement, the test is skipped with the remedy. With STRICT=1 in the environment, it fails instead.
// Every target of the Makefile sets that variable, except test, test-units and test-rest. These name a file
// in TEST_LEFT_OUT, to which this package adds the reason for each skip, and print the file at the end.
package testneed

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"testing"
)

const reportVariable = "TEST_LEFT_OUT"

// Missing ends a test whose requirement is missing. Tests with the same arguments form one group in the report.
func Missing(t testing.TB, requirement, remedy string) {
	t.Helper()
	// A value such as "true" must not let a test be skipped.
	if strict := os.Getenv("STRICT"); strict != "" && strict != "0" {
		t.Fatalf("This test requires %s. %s", requirement, remedy)
	}
	if err := report(requirement, remedy); err != nil {
		t.Fatal(err)
	}
	// `go test ./...` must pass in a fresh clone. The gate sets STRICT, so it never reaches this line.
	t.Skipf("This test requires %s. %s", requirement, remedy)
}

// report adds a line to the report, if the environment names one.
func report(requirement, remedy string) error {
	path := os.Getenv(reportVariable)
	if path == "" {
		return nil
	}
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(file, "Left out: the tests that require %s. %s\n", requirement, remedy)
	return errors.Join(err, file.Close())
}

// Programs ends the test unless all programs are on the PATH.
func Programs(t testing.TB, names ...string) {
	t.Helper()
	var missing []string
	for _, name := range names {
		if _, err := exec.LookPath(name); err != nil {
			missing = append(missing, name)
		}
	}
	if list := strings.Join(missing, " and "); list != "" {
		Missing(t, list, "Install "+list+" with your package manager.")
	}
}

// UserNamespaces ends the test unless the current user can start local guests.
func UserNamespaces(t testing.TB) {
	t.Helper()
	if remedy := remedyForCurrentUser(); remedy != "" {
		Missing(t, "user namespaces", remedy)
	}
}

// UnprivilegedUserNamespaces is like UserNamespaces, for a test in which root starts a guest as an ordinary user.
func UnprivilegedUserNamespaces(t testing.TB) {
	t.Helper()
	if remedy := namespaceRemedy("--all-users"); remedy != "" {
		Missing(t, "user namespaces", remedy)
	}
}

var remedyForCurrentUser = sync.OnceValue(func() string { return namespaceRemedy() })

// namespaceRemedy runs the check of `make run`. It returns the advice as one line, or "" if the check passes.
func namespaceRemedy(args ...string) string {
	_, source, _, _ := runtime.Caller(0)
	out, err := exec.Command(filepath.Join(filepath.Dir(source), "..", "..", "..", "hack", "check-user-namespaces.sh"), args...).CombinedOutput()
	switch {
	case err == nil:
		return ""
	case len(out) == 0:
		return "The check failed: " + err.Error()
	}
	return strings.Join(strings.Fields(string(out)), " ")
}
