package rollout

import (
	"context"
	"errors"
	"io"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"socialweb.computer/infra-apiserver/internal/guest/project"
)

// workingProject accepts every request. The tests of package runner have a real guest, but no clock for a slow backup.
type workingProject struct {
	backUp   func(context.Context) (string, error)
	warnings []string
}

func (*workingProject) Ask(context.Context, project.Request, func(io.Writer) error) (*project.Result, error) {
	return &project.Result{Outcome: project.Succeeded, Plan: &project.Plan{}}, nil
}

func (*workingProject) Build(context.Context) error                 { return nil }
func (*workingProject) Review(context.Context, *project.Plan) error { return nil }
func (*workingProject) Confirm(context.Context) error               { return nil }
func (*workingProject) Write(context.Context, project.Secret) error { return nil }
func (*workingProject) Report(string)                               {}

func (p *workingProject) Warn(message string) { p.warnings = append(p.warnings, message) }

func (p *workingProject) BackUp(ctx context.Context, _ func()) (string, error) { return p.backUp(ctx) }

func TestRollbackReportsWhatItsBackupMisses(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		backUp          func(context.Context) (string, error)
		backup, warning string
	}{
		"the backup is slow": {
			func(ctx context.Context) (string, error) { <-ctx.Done(); return "", ctx.Err() },
			"", "did not finish within 20s.*the writes since the last backup are only in the guest",
		},
		"the backup fails": {
			func(context.Context) (string, error) { return "", errors.New("the storage is down") },
			"", "the storage is down.*the writes since the last backup are only in the guest",
		},
		"the backup has a flaw": {
			func(context.Context) (string, error) { return "stored", errors.New("a path is missing") },
			"stored", "was stored, but a path is missing",
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := &workingProject{backUp: row.backUp}
				r := &Rollout{Options: Options{Kind: project.Rollback}, Project: p, Wanted: project.Secret{Archive: []byte("earlier")}}
				require.NoError(t, r.Run(t.Context()))
				require.Equal(t, Updated, r.State)
				require.Equal(t, row.backup, r.Backup)
				require.Regexp(t, row.warning, p.warnings)
			})
		})
	}
}
