//go:build postgres

package dev_test

import "testing"

// For each published version of this project, the data that the version stored must still be
// complete after a migration to PostgreSQL.
func TestReleasedDataOnPostgres(t *testing.T) { testReleases(t, true) }
