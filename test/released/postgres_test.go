//go:build postgres

package released

import "testing"

// This test migrates the stored data of each published version to PostgreSQL. The data must be
// complete after the migration.
func TestReleasedDataOnPostgres(t *testing.T) { testReleases(t, true) }
