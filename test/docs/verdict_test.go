package docs

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/model/fault"
)

// conditionReaders lists the functions of the clients that may read the conditions of a ComputeContract, by their purpose.
// None of them tells how far a contract has come, because its entry in status.states does that.
var conditionReaders = map[string][]string{
	"refuse or explain a change before it is made": {
		"adoption/adopt.go:withdrawForOrphan", "client/accountoutage.go:MoveUnderWay", "client/accountoutage.go:outageReported", "client/guestpair.go:Unavailable",
		"guestdata/backup.go:allowDrop", "guestdata/backup.go:retryFinalBackup", "guestdata/move.go:AbortMove", "guestdata/move.go:checkHandover", "guestdata/move.go:reverted",
		"guestdata/restore.go:confirmRestore", "guestdata/stopfirst.go:checkStopFirst", "guestdata/stopfirst.go:steer",
		"guestdata/unsavedmounts.go:confirmHandover", "guestdata/unsavedmounts.go:nameUnsavedMounts",
		"projects/project.go:updatableGuest", "projects/projectrollout.go:updateInPlace", "provision/power.go:checkPowerChange", "rescue/gaps.go:gap",
	},
	"add a warning or a cause when a wait is over": {
		"client/awaitentry.go:AwaitData", "guestdata/backup.go:Backup", "guestdata/move.go:awaitReplacement", "projects/project.go:SecretProblem", "provision/power.go:AwaitPower",
	},
	"reach a guest or its log, which also works for a ComputeContract without a deployment": {
		"client/addressed.go:Addressed", "client/guest.go:EndedError", "client/guest.go:StoppedError",
		"guestaccess/acceptaddress.go:AcceptAddress", "guestaccess/acceptaddress.go:awaitsConsent",
		"guestaccess/logs.go:LogInGuest", "guestaccess/logs.go:LogLost", "guestaccess/ssh.go:RequestSSHAccess", "guestaccess/ssh.go:noGuestAdvice",
	},
	"show, refresh or dismiss conditions": {
		"client/conditions.go:Problems", "console/guest.go:checksText", "diagnosis/problems.go:Dismiss", "diagnosis/problems.go:RefreshReports",
		"guestdata/backup.go:Backups", "projects/recheck.go:recheck",
	},
}

func TestClientsTakeTheProgressOfAContractFromItsEntry(t *testing.T) {
	t.Parallel()
	// A name reads conditions if it is that of a guest's condition, or of a function in the package compute that uses such a name.
	names := map[string]bool{"ConditionBidderFound": true, "ConditionDiverged": true, "Condition": true, "Reason": true, "Message": true, "DataFailure": true}
	for i := range fault.Rules {
		names["Condition"+fault.Rules[i].Condition] = true
	}
	model := functionsBelow(t, "../../internal/model/compute")
	for known := 0; known != len(names); {
		known = len(names)
		for _, f := range model {
			names[f.Name.Name] = names[f.Name.Name] || readsConditions(f, names, true)
		}
		maps.DeleteFunc(names, func(_ string, reads bool) bool { return !reads })
	}
	require.True(t, names["Stopped"] && names["Silent"] && !names["Held"])

	var readers []string
	for _, dir := range []string{"client", "cmd/kubectlinfra", "console"} {
		for name, f := range functionsBelow(t, "../../internal/"+dir) {
			if readsConditions(f, names, false) {
				readers = append(readers, name)
			}
		}
	}
	require.ElementsMatch(t, slices.Concat(slices.Collect(maps.Values(conditionReaders))...), readers, "read the contract's entry in status.states instead")
}

// functionsBelow returns the functions outside of tests, with keys such as guestdata/move.go:Move.
func functionsBelow(t *testing.T, dir string) map[string]*ast.FuncDecl {
	t.Helper()
	functions := map[string]*ast.FuncDecl{}
	require.NoError(t, filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		if err == nil && e.Name() == "node_modules" {
			return fs.SkipDir
		}
		if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return err
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		for _, declaration := range file.Decls {
			if f, ok := declaration.(*ast.FuncDecl); ok && f.Body != nil {
				functions[file.Name.Name+"/"+e.Name()+":"+f.Name.Name] = f
			}
		}
		return nil
	}))
	return functions
}

// readsConditions reports whether a function uses one of the names. Only inside the package compute do they need no qualifier.
func readsConditions(f *ast.FuncDecl, names map[string]bool, inCompute bool) (reads bool) {
	ast.Inspect(f.Body, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.SelectorExpr:
			qualifier, _ := n.X.(*ast.Ident)
			reads = reads || qualifier != nil && slices.Contains([]string{"compute", "v1alpha1", "fault"}, qualifier.Name) && names[n.Sel.Name]
		case *ast.CallExpr:
			callee, _ := n.Fun.(*ast.Ident)
			reads = reads || inCompute && callee != nil && names[callee.Name]
		}
		return !reads
	})
	return reads
}
